/**
 * The schedule of a contract's jobs. It is part of the state, so a job's changes and its removal from the schedule are
 * agreed together or not at all. That is why a job takes effect exactly once, whatever crashes, halts or is deployed.
 *
 * The schedule is a key-value store in a folder of its own, so that `ledger.state` neither shows it nor lets a key that
 * a user has chosen alter it. protocols/key-value.md has the format.
 *
 * Jobs that hang or crash the program fail the whole execution, which leaves no trace in the state. So the due jobs are
 * marked together, like one request (marks.ts). When the nodes have stopped that mark, the retry runs the users'
 * requests without any job. Later ledgers run 1, 2, 4 and so on, which spreads jobs that were only too many. A job that
 * is stopped alone has failed. A ledger without requests has no retry, so the node tells the next one that it has failed.
 *
 * Invariants: each `job/` key has exactly one `due/` key, and a `failed/` key only while its last try has failed. The
 * libraries for Python and Go write the same bytes.
 */
import { type Job, type Ledger, limits, Refusal, type Schedule, type ServeOptions } from './api.js'
import { KeyFiles } from './key-files.js'
import { marks } from './marks.js'
import { Store } from './state.js'
import { isThere } from './state-files.js'
import { Tree } from './tree.js'

const DIR = 'state/hp-jobs'
const NAME = /^[\w./:-]{1,200}$/
/** The shortest interval, and the pause after a failure. An idle network's ledgers may be nearly as far apart. */
const MINUTE = 60
/** The pause of a job that has hung or crashed. It is longer, because each try holds up users' requests. */
const STOPPED_PAUSE = 10 * MINUTE
/** The numbers of the jobs' marks repeat after this many. */
const NUMBERS = 1_000_000
/** A time in milliseconds, given by mistake, lies beyond this. */
const SECONDS_MAX = 1e11
const DUE_DIGITS = 12

/** `time` is what the job is told, and `due` when it runs next, which is later after a failure. `every` is 0 for none. */
type Entry = [time: number, every: number, due: number]

/** How many jobs the next execution may run, and the number of its mark. */
type Pace = [most: number, number: number]

type Functions = NonNullable<ServeOptions['jobs']>

/** Runs `work` as a request of its own, and undoes its changes if it fails. */
type Transact = (work: (ledger: Ledger) => unknown) => Promise<Refusal | null>

const dueKeyOf = (due: number, name: string): string => `due/${String(due).padStart(DUE_DIGITS, '0')}/${name}`
const nameOf = (dueKey: string): string => dueKey.slice(dueKeyOf(0, '').length)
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

  /**
   * Runs the jobs that are due, in the order of their times and then of their names.
   *
   * @param sender the place of the first user with input, if there is one
   */
  async runDue(
    sender: number | undefined,
    transact: Transact,
    onFailure: (name: string, refusal: Refusal) => void
  ): Promise<void> {
    if (this.#opened === undefined && !isThere(DIR)) return
    let [key] = this.#dueKeys('', 1)
    if (key === undefined) return
    const [most, number] = this.#store.get<Pace>('pace') ?? [limits.jobs, 0]
    const { stoppedJobs } = marks
    if (stoppedJobs !== undefined) {
      // Another number stems from before an execution that has dealt with the jobs since.
      if (stoppedJobs === number) this.#slowDown(most, number, onFailure)
      return
    }
    if (marks.facts.idleFailed === 1) {
      // No mark says that the jobs were the cause, so none is blamed before it has been tried alone.
      if (most === 1) this.#slowDown(most, number, onFailure)
      else this.#setPace(1, number)
      return
    }
    if (sender !== undefined) marks.jobs(sender, number)
    this.#isRunning = true
    // No job is ever put before the last key, so the next scan need not pass the deleted ones again.
    for (let count = 0; key !== undefined && count < most; count++, [key] = this.#dueKeys(key, 1)) {
      const name = nameOf(key)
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
      this.#postpone(name, MINUTE)
      onFailure(name, refusal)
    }
    this.#isRunning = false
    this.#setPace(key === undefined ? limits.jobs : Math.min(2 * most, limits.jobs), number)
  }

  /** Follows an execution that the jobs have failed. If it has run only one, that job is the cause. */
  #slowDown(most: number, number: number, onFailure: (name: string, refusal: Refusal) => void): void {
    const [name = '', second] = this.#dueKeys('', 2).map(nameOf)
    const [time, every] = this.#store.get<Entry>(`job/${name}`) as Entry
    const isBehind = every !== 0 && time + every <= this.#now
    if (most === 1 || (second === undefined && !isBehind)) {
      this.#postpone(name, STOPPED_PAUSE)
      onFailure(name, new Refusal('it took longer than its budget, or crashed the program'))
    }
    this.#setPace(1, number)
  }

  #dueKeys(from: string, limit: number): string[] {
    return this.#store
      .range({ prefix: 'due/', from, to: dueKeyOf(this.#now + 1, ''), limit })
      .entries.map(([key]) => key)
  }

  #postpone(name: string, pause: number): void {
    const [time, every] = this.#store.get<Entry>(`job/${name}`) as Entry
    this.#put(name, [time, every, this.#now + pause])
    this.#store.set(`failed/${name}`, pause)
    this.endRequest(true)
  }

  #setPace(most: number, lastNumber: number): void {
    this.#store.set('pace', [most, (lastNumber + 1) % NUMBERS])
    this.endRequest(true)
  }

  /** `status` shows only what the last execution has printed, so each one repeats this until the job has succeeded. */
  warnings(): string[] {
    const page = this.#opened?.range({ prefix: 'failed/', limit: 1 })
    const [key, pause] = page?.entries[0] ?? []
    if (key === undefined) return []
    const others = page?.next === null ? '' : ', as have others'
    const interval = pause === STOPPED_PAUSE ? 'ten minutes' : 'minute'
    return [`job ${key.slice('failed/'.length)} has failed${others}, and is tried again every ${interval}`]
  }

  endRequest(isKept: boolean): void {
    this.#opened?.endRequest(isKept)
  }

  save(): void {
    this.#opened?.save(this.#now)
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
