/**
 * The object that a contract gets as `ledger.db`. It imitates a database of better-sqlite3 or `node:sqlite`, so that
 * query builders and ORMs work, but routes every statement through the current request's session (session.ts).
 *
 * Each request gets a new handle. A handle that the program keeps, as a connection pool does, serves later requests
 * too. It then applies its user-defined functions again, and the pragmas that were set before its first use, so that a
 * node behaves the same whether or not its process has just started.
 */
import type { Database } from '../api.ts'
import { FILE } from '../sqlite-driver.ts'
import { type Control, isOrdinary, type Ordinary, planOf, type Setting } from './plan.ts'
import type { DbSession } from './session.ts'
import { findRunawayComment, statementsOf } from './sql-text.ts'
import { HandleStatement, type Owner } from './statement.ts'
import { type Callback, callDriver, checkSqlText, exactFunction, exactStep } from './values.ts'

/** Stands for a call of the driver that may write. */
const FOREIGN_WRITE: Ordinary = { kind: 'write', sql: '', makesDirty: true }

type Options = Record<string, unknown>

export class Handle implements Database {
  readonly #currentSession: () => DbSession
  readonly #owner: Owner = {
    handle: this,
    enter: () => this.#enter(),
    perform: (plan) => this.#perform(plan),
    guard: (plan, work) => this.#guard(plan, work)
  }
  /** What the contract has set on this handle, by a name under which it can be replaced. */
  #settings: Map<string, (session: DbSession) => void> | undefined
  #keepsBigInts = false
  #isUsed = false
  #session: DbSession | undefined

  constructor(currentSession: () => DbSession) {
    this.#currentSession = currentSession
    this.#enter()
  }

  /** Lets libraries recognise a handle as a database of the driver, with `instanceof` or by its `constructor`. */
  static poseAs(connection: object): void {
    if (Handle.prototype.constructor === connection.constructor) return
    Object.setPrototypeOf(Handle.prototype, Object.getPrototypeOf(connection))
    Handle.prototype.constructor = connection.constructor
  }

  #enter(): DbSession {
    const session = this.#currentSession()
    if (session === this.#session) return session
    this.#session = session
    for (const apply of this.#settings?.values() ?? []) apply(session)
    return session
  }

  #set(key: string, apply: (session: DbSession) => void): this {
    apply(this.#enter())
    this.#settings ??= new Map()
    this.#settings.set(key, apply)
    return this
  }

  #setInDriver(key: string, method: string, values: unknown[]): this {
    return this.#set(`${method} ${key}`, ({ link }) => {
      link.isDirty = true
      callDriver(link.connection, method, values)
    })
  }

  #perform(plan: Control | Setting): void {
    if (plan.kind !== 'setting') this.#enter().control(plan)
    // These three pragmas accompany one change of the data, so they are not applied again in later requests.
    else if (this.#isUsed || /^(defer_)?foreign_keys$|^writable_schema$/.test(plan.name)) this.#enter().set(plan)
    else this.#set(`pragma ${plan.name}`, (session) => session.set(plan))
  }

  #guard<Result>(plan: Ordinary, work: (session: DbSession) => Result): Result {
    const session = this.#enter()
    session.before(plan)
    this.#isUsed ||= !/^\s*pragma/i.test(plan.sql)
    try {
      const result = work(session)
      if (plan.kind === 'attach') session.checkAttached()
      if (plan.kind === 'define') session.afterDefinition()
      return result
    } catch (error) {
      session.afterError(plan, error)
      throw error
    }
  }

  /** A migration runs only once, so no part of its SQL may be left out without an error. */
  #checkComments(sql: unknown): void {
    if (typeof sql !== 'string' || this.#enter().link.use !== 'migration') return
    const flaw = findRunawayComment(sql)
    if (flaw !== null) throw new SyntaxError(`SQLite would skip the SQL after ${flaw}`)
  }

  prepare<Row>(sql: string, ...options: unknown[]): HandleStatement<Row> {
    this.#checkComments(sql)
    return new HandleStatement(this.#owner, sql, options, this.#keepsBigInts)
  }

  exec(script: string): this {
    if (typeof script !== 'string') throw new TypeError('the SQL must be a string')
    checkSqlText(script)
    this.#checkComments(script)
    // The script may define a rule with ROLLBACK after its first change.
    if (/(conflict|or|\()\s*rollback/i.test(script)) this.#enter().isolate()
    for (const sql of script.includes(';') ? statementsOf(script) : [script]) {
      const plan = planOf(sql)
      if (!isOrdinary(plan)) this.#perform(plan)
      else this.#guard(plan, ({ link }) => link.connection.exec(link.admit(plan)))
    }
    return this
  }

  pragma(source: string, options?: { simple?: boolean }): unknown {
    const statement = this.prepare<Options>(`PRAGMA ${source}`)
    const rows = statement.reader ? statement.all() : []
    if (!statement.reader) statement.run()
    return options?.simple ? Object.values(rows[0] ?? {})[0] : rows
  }

  explain(source: string): unknown {
    // This throws for a pragma, which SQLite would apply.
    const plan = planOf(`EXPLAIN ${source}`)
    const { link } = this.#enter()
    if (isOrdinary(plan)) link.admit(plan)
    return callDriver(link.connection, 'explain', [source])
  }

  /** As in better-sqlite3, returns a function that runs `work` in a transaction, or in a savepoint inside of one. */
  transaction(work: Callback): Callback {
    if (typeof work !== 'function') throw new TypeError('Expected first argument to be a function')
    const enter = (): DbSession => this.#enter()
    function transact(this: unknown, ...values: unknown[]): unknown {
      const session = enter()
      const isNested = session.inTransaction
      const name = '\ttransaction'
      session.control({ kind: isNested ? 'savepoint' : 'begin', name })
      try {
        const result = work.apply(this, values)
        if (typeof Object(result).then === 'function')
          throw new TypeError('Transaction function cannot return a promise')
        session.control({ kind: isNested ? 'release' : 'commit', name })
        return result
      } catch (error) {
        const kinds = isNested ? (['rollback to', 'release'] as const) : (['rollback'] as const)
        if (session.inTransaction) for (const kind of kinds) session.control({ kind, name })
        throw error
      }
    }
    const modes = { default: transact, deferred: transact, immediate: transact, exclusive: transact }
    return Object.assign(transact, modes, { database: this })
  }

  function(name: string, ...rest: unknown[]): this {
    const [options, compute] = (rest.length > 1 ? rest : [{}, rest[0]]) as [Options, Callback]
    if (typeof compute !== 'function') throw new TypeError('Expected last argument to be a function')
    const exact = exactFunction(compute, this.#wantsBigInts(options), () => this.#enter().link)
    return this.#setInDriver(`${name} ${compute.length}`, 'function', [name, { ...options, ...BIG_INTS }, exact])
  }

  aggregate(name: string, options: Options): this {
    const exact: Options = { ...options, ...BIG_INTS }
    for (const key of ['step', 'inverse']) {
      const step = options[key]
      if (typeof step === 'function') exact[key] = exactStep(step as Callback, this.#wantsBigInts(options))
    }
    return this.#setInDriver(`${name} ${Object(options.step).length}`, 'aggregate', [name, exact])
  }

  #wantsBigInts(options: Options): boolean {
    return Boolean(options.safeIntegers ?? options.useBigIntArguments ?? this.#keepsBigInts)
  }

  defaultSafeIntegers(isOn = true): this {
    this.#keepsBigInts = isOn
    return this
  }

  table(name: string, definition: unknown): this {
    return this.#setInDriver(name, 'table', [name, definition])
  }

  createModule(name: string, definition: unknown): void {
    this.#setInDriver(name, 'createModule', [name, definition])
  }

  loadExtension(...values: unknown[]): this {
    return this.#setInDriver(values.join(' '), 'loadExtension', values)
  }

  enableLoadExtension(isOn: boolean): void {
    this.#setInDriver('', 'enableLoadExtension', [isOn])
  }

  unsafeMode(isOn = true): this {
    return this.#setInDriver('', 'unsafeMode', [isOn])
  }

  enableDefensive(isOn: boolean): void {
    this.#setInDriver('', 'enableDefensive', [isOn])
  }

  setAuthorizer(decide: Callback | null): void {
    // The library's own transactions and savepoints are always allowed.
    const ask: Callback = (action, ...names) => (action === 22 || action === 32 ? 0 : decide?.(action, ...names))
    this.#set('authorizer', ({ link, cleanups }) => {
      // A statement that was compiled before would escape it until it runs.
      link.isDirty = true
      callDriver(link.connection, 'setAuthorizer', [decide && ask])
      cleanups.add(() => callDriver(link.connection, 'setAuthorizer', [null]))
    })
  }

  /** The limits of `node:sqlite` are frozen, because they would also apply to the library's own statements. */
  get limits(): object | undefined {
    const { limits } = this.#enter().link.connection
    return limits && Object.freeze({ ...limits })
  }

  createSession(...values: unknown[]): unknown {
    const { link } = this.#enter()
    link.isDirty = true
    return callDriver(link.connection, 'createSession', values)
  }

  applyChangeset(...values: unknown[]): unknown {
    return this.#guard(FOREIGN_WRITE, ({ link }) => callDriver(link.connection, 'applyChangeset', values))
  }

  /** As in `node:sqlite`, returns tags for template strings whose values become parameters. */
  createTagStore(): object {
    const tagOf =
      (method: 'run' | 'get' | 'all' | 'iterate') =>
      (parts: string[], ...values: unknown[]) =>
        this.prepare(parts.join('?'))[method](...values)
    return { run: tagOf('run'), get: tagOf('get'), all: tagOf('all'), iterate: tagOf('iterate'), db: this, clear() {} }
  }

  serialize(...values: unknown[]): unknown {
    return callDriver(this.#enter().link.connection, 'serialize', values)
  }

  location(...values: unknown[]): unknown {
    return callDriver(this.#enter().link.connection, 'location', values)
  }

  backup(): never {
    throw new Error('ledger.db cannot be copied while a ledger runs: use `hp-p2p backup`')
  }

  deserialize(): never {
    throw new Error('ledger.db cannot be replaced: run the SQL of a dump instead')
  }

  /** Rolls back an open transaction of the contract. The library closes the database. */
  close(): this {
    if (this.#session?.inTransaction && !this.#session.hasEnded) this.#session.control({ kind: 'rollback', name: '' })
    return this
  }

  [Symbol.dispose](): void {
    this.close()
  }

  get inTransaction(): boolean {
    return this.#enter().inTransaction
  }

  get isTransaction(): boolean {
    return this.inTransaction
  }

  get open(): boolean {
    return true
  }

  get isOpen(): boolean {
    return true
  }

  get readonly(): boolean {
    return this.#enter().link.use === 'read'
  }

  get memory(): boolean {
    return false
  }

  get name(): string {
    return FILE
  }
}

/** Each driver reads its own option. */
const BIG_INTS = { safeIntegers: true, useBigIntArguments: true }
