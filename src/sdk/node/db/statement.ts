/**
 * What `ledger.db.prepare` returns. It offers the methods of both drivers' statements, and runs each call through the
 * current request's session. A contract may keep it longer than a connection lives, so it is compiled again for each
 * connection on which it runs. Plain statements share the connection's cache of compiled statements.
 */

import type { Statement } from '../api.ts'
import type { DriverStatement } from '../sqlite-driver.ts'
import type { Link } from './link.ts'
import { isOrdinary, keptPlanOf, type Ordinary, type Plan } from './plan.ts'
import type { DbSession } from './session.ts'
import { callDriver, narrow, toParameters } from './values.ts'

/** What a statement needs of its handle. */
export interface Owner {
  handle: object
  enter(): DbSession
  /** Runs a statement that is not ordinary. */
  perform(plan: Exclude<Plan, Ordinary>): void
  /** Lets `work` run an ordinary statement. */
  guard<Result>(plan: Ordinary, work: (session: DbSession) => Result): Result
}

type Result = ReturnType<Statement<unknown>['run']>

/** Stands in for the statements that the library runs itself. */
const NOTHING: Ordinary = { kind: 'query', sql: 'SELECT 1 WHERE 0', isRoutine: true }

export class HandleStatement<Row> implements Statement<Row> {
  readonly source: string
  readonly #owner: Owner
  readonly #plan: Plan
  readonly #ordinary: Ordinary
  readonly #options: unknown[]
  #keepsBigInts: boolean
  /** The calls that have set up the statement, in their order. */
  #setup: Map<string, unknown[]> | undefined
  #link: Link | undefined
  /** A private compiled statement, for cases in which the shared one cannot be used. */
  #compiled: DriverStatement | undefined
  /** The parameters of its last run on the shared statement. */
  #lastValues: unknown[] | undefined
  /** Ends the last call of `iterate`. The drivers let a statement have only one at a time. */
  #endIteration: (() => unknown) | undefined
  #isClosed = false

  constructor(owner: Owner, sql: string, options: unknown[], keepsBigInts: boolean) {
    if (typeof sql !== 'string') throw new TypeError('the SQL must be a string')
    this.source = sql
    this.#owner = owner
    this.#plan = keptPlanOf(sql)
    this.#ordinary = isOrdinary(this.#plan) ? this.#plan : NOTHING
    this.#options = options
    this.#keepsBigInts = Object(options[0]).readBigInts ?? keepsBigInts
    this.#sharedOrOwn(owner.enter())
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new Error('statement has been finalized')
  }

  #enter(): DbSession {
    this.#checkOpen()
    return this.#owner.enter()
  }

  #sharedOrOwn(session: DbSession): DriverStatement {
    const { link } = session
    const isPlain = this.#ordinary.isPlain && this.#options.length === 0 && this.#compiled === undefined
    return isPlain && session.mayShare
      ? link.share(this.#ordinary.sql, () => this.#prepare(link))
      : this.#compile(session)
  }

  #prepare(link: Link): DriverStatement {
    return link.prepare(link.admit(this.#ordinary), ...this.#options)
  }

  #compile({ link }: DbSession): DriverStatement {
    if (this.#link === link && this.#compiled !== undefined) return this.#compiled
    const compiled = this.#prepare(link)
    for (const [method, values] of this.#setup ?? []) callDriver(compiled, method, values)
    this.#link = link
    this.#compiled = compiled
    return compiled
  }

  get #current(): DriverStatement {
    return this.#compile(this.#enter())
  }

  #call(method: 'run' | 'get' | 'all' | 'iterate', values: unknown[]): unknown {
    const flat = toParameters(this.source, values, this.#enter().link)
    if (isOrdinary(this.#plan)) {
      return this.#owner.guard(this.#plan, (session) => {
        const statement = method === 'iterate' ? this.#compile(session) : this.#sharedOrOwn(session)
        this.#lastValues = statement === this.#compiled ? undefined : flat
        return statement[method](...flat)
      })
    }
    const result = this.#current[method](...flat)
    this.#owner.perform(this.#plan)
    return result
  }

  #exact(result: unknown): unknown {
    return this.#keepsBigInts ? result : narrow(result)
  }

  run(...values: unknown[]): Result {
    const { changes, lastInsertRowid } = this.#call('run', values) as Result
    // `node:sqlite` would repeat the count of an earlier statement.
    const count = this.#ordinary.kind === 'write' ? changes : typeof changes === 'bigint' ? 0n : 0
    if (this.#keepsBigInts) return { changes: count, lastInsertRowid } as Result
    return { changes: narrow(count), lastInsertRowid: narrow(lastInsertRowid) } as Result
  }

  get(...values: unknown[]): Row | undefined {
    return this.#exact(this.#call('get', values)) as Row | undefined
  }

  all(...values: unknown[]): Row[] {
    return this.#exact(this.#call('all', values)) as Row[]
  }

  iterate(...values: unknown[]): IterableIterator<Row> {
    const session = this.#enter()
    const rows = this.#call('iterate', values) as Iterator<unknown>
    const close = (): IteratorResult<Row> => {
      if (session.cleanups.delete(close)) rows.return?.()
      return { done: true, value: undefined }
    }
    const next = (): IteratorResult<Row> => {
      this.#checkOpen()
      if (!session.cleanups.has(close)) return close()
      try {
        // A write runs only now, and the transaction may have changed since the call.
        const { done, value } = this.#owner.guard(this.#ordinary, () => rows.next())
        return done ? close() : { done: false, value: this.#exact(value) as Row }
      } catch (error) {
        close()
        throw error
      }
    }
    session.cleanups.add(close)
    this.#endIteration = close
    return Object.assign(Object.create(Iterator.prototype), { next, return: close })
  }

  /** The driver's statement stays open, because other requests may share it. */
  close(): void {
    this.#checkOpen()
    this[Symbol.dispose]()
  }

  [Symbol.dispose](): void {
    this.#endIteration?.()
    this.#isClosed = true
  }

  stat(): never {
    throw new Error("ledger.db has no counters of statements, because they tell how long this node's program has run")
  }

  resetStats(): void {}

  #setUp(method: string, values: unknown[]): this {
    callDriver(this.#current, method, values)
    this.#setup ??= new Map()
    this.#setup.delete(method)
    this.#setup.set(method, values)
    return this
  }

  columns(): unknown {
    return callDriver(this.#sharedOrOwn(this.#enter()), 'columns', [])
  }

  /** True if the statement returns rows. */
  get reader(): boolean {
    return (
      this.#ordinary !== NOTHING &&
      (this.#sharedOrOwn(this.#enter()).reader ?? (this.columns() as unknown[]).length > 0)
    )
  }

  get readonly(): boolean {
    return this.#current.readonly ?? this.#ordinary.kind === 'query'
  }

  get busy(): boolean | undefined {
    return this.#current.busy
  }

  get database(): object {
    return this.#owner.handle
  }

  get sourceSQL(): string {
    return this.source
  }

  get expandedSQL(): string | undefined {
    if (this.#ordinary === NOTHING) return this.source
    const statement = this.#current
    // `iterate` binds the parameters, and runs nothing before the first row is asked for.
    if (this.#lastValues !== undefined && statement.expandedSQL !== undefined)
      statement.iterate(...this.#lastValues).return?.()
    return statement.expandedSQL
  }

  safeIntegers(isOn = true): this {
    this.#keepsBigInts = isOn
    return this
  }

  setReadBigInts(isOn: boolean): void {
    this.#keepsBigInts = isOn
  }

  raw(isOn = true): this {
    return this.#setUp('raw' in this.#current ? 'raw' : 'setReturnArrays', [isOn])
  }

  setReturnArrays(isOn: boolean): void {
    this.raw(isOn)
  }

  pluck(isOn = true): this {
    return this.#setUp('pluck', [isOn])
  }

  expand(isOn = true): this {
    return this.#setUp('expand', [isOn])
  }

  bind(...values: unknown[]): this {
    return this.#setUp('bind', toParameters(this.source, values, this.#enter().link))
  }

  setAllowBareNamedParameters(isOn: boolean): void {
    this.#setUp('setAllowBareNamedParameters', [isOn])
  }

  setAllowUnknownNamedParameters(isOn: boolean): void {
    this.#setUp('setAllowUnknownNamedParameters', [isOn])
  }
}
