/**
 * The schedule of a contract's jobs. It is part of the state, so a job's changes and its removal from the schedule are
 * agreed together or not at all. That is why a job takes effect exactly once, whatever crashes, halts or is deployed.
 *
 * The schedule is a key-value store in a folder of its own, so that `ledger.state` neither shows it nor lets a key that
 * a user has chosen alter it. protocols/key-value.md has the format.
 *
 * Invariants: each `job/` key has exactly one `due/` key, and a `failed/` key only while its last try has failed. The
 * libraries for Python and Go write the same bytes.
 */
import { type Job, type Ledger, limits, Refusal, type Schedule, type ServeOptions } from './api.js'
import { KeyFiles } from './key-files.js'
import { Store } from './state.js'
import { isThere } from './state-files.js'
import { Tree } from './tree.js'

const DIR = 'state/hp-jobs'
const NAME = /^[\w./:-]{1,200}$/
/** The shortest interval, and the pause after a failure. An idle network's ledgers may be nearly as far apart. */
const MINUTE = 60
/** A time in milliseconds, given by mistake, lies beyond this. */
const SECONDS_MAX = 1e11
const DUE_DIGITS = 12

/** `time` is what the job is told, and `due` when it runs next, which is later after a failure. `every` is 0 for none. */
type Entry = [time: number, every: number, due: number]

type Functions = NonNullable<ServeOptions['jobs']>

/** Runs `work` as a request of its own, and undoes its changes if it fails. */
type Transact = (work: (ledger: Ledger) => unknown) => Promise<Refusal | null>

const dueKeyOf = (due: number, name: string): string => `due/${String(due).padStart(DUE_DIGITS, '0')}/${name}`
const kindOf = (name: string): string => name.split('/', 1)[0] as string
const isSeconds = (value: number, least: number): boolean =>
  Number.isInteger(value) && value >= least && value < SECONDS_MAX

/** The schedule as one execution sees it. A contract without jobs never opens it. */
export class Jobs {
  readonly #now: number
  readonly #readOnly: boolean
  readonly #functions: Functions
  #opened: Store | undefined
  #isRunning = false

  constructor(now: number, readOnly: boolean, functions: Functions = {}) {
    this.#now = now
    this.#readOnly = readOnly
    this.#functions = functions
  }

  schedule(name: string, { at, every }: Schedule = {}): void {
    if (typeof name !== 'string' || !NAME.test(name))
      throw new Refusal("a job's name must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -")
    this.#functionOf(name)
    if (at === undefined ? every === undefined : !isSeconds(at, 0))
      throw new Refusal('a job needs an interval, or a time in whole seconds since 1970')
    if (every !== undefined && !isSeconds(every, MINUTE))
      throw new Refusal("a job's interval must be whole seconds, and at least 60")
    let time = at ?? 0
    if (every !== undefined && time <= this.#now) time += (Math.floor((this.#now - time) / every) + 1) * every
    // What a job schedules waits for a later ledger, or a job that schedules itself would fill this one.
    const earliest = this.#isRunning ? this.#now + 1 : this.#now
    this.#put(name, [time, every ?? 0, Math.max(time, earliest)])
  }

  unschedule(name: string): void {
    const due = this.dueOf(name)
    if (due === undefined) return
    for (const key of [`job/${name}`, dueKeyOf(due, name), `failed/${name}`]) this.#store.delete(key)
  }

  /** Returns when the job runs next, or undefined if it is not scheduled. */
  dueOf(name: string): number | undefined {
    return NAME.test(name) ? this.#store.get<Entry>(`job/${name}`)?.[2] : undefined
  }

  /** Runs the jobs that are due, in the order of their times and then of their names. */
  async runDue(transact: Transact, onFailure: (name: string, refusal: Refusal) => void): Promise<void> {
    if (this.#opened === undefined && !isThere(DIR)) return
    this.#isRunning = true
    const to = dueKeyOf(this.#now + 1, '')
    let from = ''
    for (let count = 0; count < limits.jobs; count++) {
      const [first] = this.#store.range({ prefix: 'due/', from, to, limit: 1 }).entries
      if (first === undefined) break
      // No job is ever put before this key, so the next scan need not pass the deleted ones again.
      from = first[0]
      const name = from.slice(to.length)
      const [time, every, due] = this.#store.get<Entry>(`job/${name}`) as Entry
      const refusal = await transact(async (ledger) => {
        // The schedule moves on first, so that the job can replace or remove itself.
        if (every === 0) this.unschedule(name)
        else this.#put(name, [time + every, every, Math.max(time + every, due)])
        const result = await this.#functionOf(name)({ id: name.slice(kindOf(name).length + 1), time }, ledger)
        // A returned error fails, as it does from a handler.
        if (result instanceof Error) throw result
      })
      if (refusal === null) continue
      this.#put(name, [time, every, this.#now + MINUTE])
      this.#store.set(`failed/${name}`, 0)
      this.endRequest(true)
      onFailure(name, refusal)
    }
    this.#isRunning = false
  }

  /** `status` shows only what the last execution has printed, so each one repeats this until the job has succeeded. */
  warnings(): string[] {
    const page = this.#opened?.range({ prefix: 'failed/', limit: 1 })
    const name = page?.entries[0]?.[0].slice('failed/'.length)
    if (name === undefined) return []
    return [`job ${name} has failed${page?.next === null ? '' : ', as have others'}, and is tried again every minute`]
  }

  endRequest(isKept: boolean): void {
    this.#opened?.endRequest(isKept)
  }

  save(): void {
    this.#opened?.save()
  }

  get #store(): Store {
    this.#opened ??= new Store(new Tree(DIR), this.#readOnly, () => {}, { keyFiles: new KeyFiles([]) })
    return this.#opened
  }

  #put(name: string, entry: Entry): void {
    this.unschedule(name)
    this.#store.set(`job/${name}`, entry)
    this.#store.set(dueKeyOf(entry[2], name), 0)
  }

  #functionOf(name: string): (job: Job, ledger: Ledger) => unknown {
    const kind = kindOf(name)
    const found = Object.hasOwn(this.#functions, kind) ? this.#functions[kind] : undefined
    if (found === undefined) throw new Refusal(`the contract has no function for the job ${name}`)
    return found
  }
}
