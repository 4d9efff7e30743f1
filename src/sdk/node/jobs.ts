/**
 * The schedule of a contract's jobs. It is part of the state, so a job's changes and its removal from the schedule are
 * agreed together or not at all. That is why a job takes effect exactly once, whatever crashes, halts or is deployed.
 *
 * The schedule is a key-value store in a folder of its own, so that `ledger.state` neither shows it nor lets a key that
 * a user has chosen alter it. protocols/key-value.md has the format.
 *
 * A job that hangs, crashes or is not deterministic gets the whole execution discarded, which leaves no trace in the
 * state. So each run is marked like a request (marks.ts), and the nodes repeat the ledger with a stop for it. Only that
 * repetition records the failure. protocols/jobs.md has the rules.
 *
 * Invariants:
 * - Each `job/` key has exactly one `due/` key, and a `failed/` key only while its last try has failed.
 * - `skipMissed` has a key of its own, so that an entry has one form in all stored states.
 * - Jobs run in the order of their `due/` keys, and no request runs while one of them is due. The jobs of a paused
 *   function (job-breaker.ts) do not count as due.
 * - Jobs cannot keep each other due for ever, so requests get their turn.
 * - The libraries for Python and Go write the same bytes, except that Go has no shorter pauses for the party line.
 */
import { type Job, type Ledger, limits, Refusal, type Schedule, type ServeOptions } from './api.ts'
import { countFault, pausedUntil, pauseUntil } from './job-breaker.ts'
import { JobPace } from './job-pace.ts'
import { KeyFiles } from './key-files.ts'
import { marks } from './marks.ts'
import type { CallOutcome } from './party.ts'
import { Store } from './state.ts'
import { isThere } from './state-files.ts'
import { Tree } from './tree.ts'

const NAME = /^[\w./:-]{1,200}$/
/** The shortest interval, and the pause after an error. */
const MINUTE = 60
/** The pause of a job that the nodes have stopped. It is longer, because each try holds up users' requests. */
const STOPPED_PAUSE = 10 * MINUTE
/** The pause after a failure on the party line, which is usually over soon. It doubles with each further one. */
const PARTY_PAUSE = { first: 2, most: 16 }
/** Each stop has cost a discarded execution, and the nodes repeat a ledger only for a limited time. */
const STOPS_MAX = 2
/** The most steps with which one execution passes over paused jobs. */
const SKIPS_MAX = 5000
/** A time in milliseconds, given by mistake, lies beyond this. */
const SECONDS_MAX = 1e11
/** A time within the first ten years of the epoch was meant as a delay, unless a test has set the clock that far back. */
const DELAY_MAX = 3650 * 86_400
const DUE_DIGITS = 12

/** The value of a `due/` key. A follow-up is a job that another job has scheduled for its own time. */
const STATUS = { waiting: 0, followUp: 1, error: 2, time: 3, crash: 4, differed: 5 }
const FAILURES: Record<number, string> = {
  [STATUS.error]: 'it ended with an error',
  [STATUS.time]: 'it took longer than its budget',
  [STATUS.crash]: 'it crashed the program or broke a limit',
  [STATUS.differed]: 'it is not deterministic'
}
const NOT_AGREED = 'it got no agreement on the party line'
const PAUSED = 'it waits, because other runs of its function have failed'

/** `time` is what the job is told, and `due` when it runs next, which is later after a failure. `every` is 0 for none. */
type Entry = [time: number, every: number, due: number]

export interface ScheduledJob {
  name: string
  time: number
  every: number
  due: number
  status: number
  skipMissed: boolean
}

type Functions = NonNullable<ServeOptions['jobs']>

/** What the jobs need of their execution. */
export interface JobHost {
  /** The place of the user under whom the jobs are marked. */
  sender: number
  /** The input of the clock. */
  ticks: string
  hasRequests: boolean
  hasOnLedger: boolean
  /** Runs `work` as a request of its own, and undoes its changes if it fails. */
  transact(name: string, work: (ledger: Ledger) => unknown): Promise<Refusal | null>
  /** False once the outputs are so full that a healthy job might fail for lack of room. */
  hasRoom(): boolean
  /** How the last run's calls on the party line have ended. */
  partyOutcome(hasFailed: boolean): CallOutcome
  onFailure(name: string, refusal: Refusal): void
}

const dueKeyOf = (due: number, name: string): string => `due/${String(due).padStart(DUE_DIGITS, '0')}/${name}`
const kindOf = (name: string): string => name.split('/', 1)[0] as string
const isSeconds = (value: number, least: number): boolean =>
  Number.isInteger(value) && value >= least && value < SECONDS_MAX

function checkKeys(when: unknown): Schedule {
  if (typeof when !== 'object' || when === null) throw new Refusal("give a job's time as { at }, { every } or both")
  const unknown = Object.keys(when).find((key) => !['at', 'every', 'skipMissed'].includes(key))
  if (unknown !== undefined)
    throw new Refusal(`a job's schedule has no key "${unknown}": it takes "at", "every" and "skipMissed"`)
  return when
}

/** The schedule as one execution sees it. A contract without jobs never opens it. */
export class Jobs {
  /** The names of the jobs that this execution has run. */
  readonly ran: string[] = []
  /** True if this execution has left due jobs for a later one. */
  isBehind = false
  readonly #dir: string
  readonly #now: number
  readonly #readOnly: boolean
  readonly #functions: Functions
  #opened: Store | undefined
  #running: ScheduledJob | undefined
  /** No `due/` key lies before this one, so a scan need not pass the deleted ones again. */
  #from = ''
  /** All jobs that are due before `due` are paused, at least `until` that time. Later executions begin their scan there. */
  #skipped: [until: number, due: number] | undefined

  constructor(now: number, readOnly: boolean, functions: Functions = {}, stateDir = 'state') {
    this.#dir = `${stateDir}/hp-jobs`
    this.#now = now
    this.#readOnly = readOnly
    this.#functions = functions
  }

  schedule(name: string, when: Schedule = {}): void {
    if (typeof name !== 'string' || !NAME.test(name))
      throw new Refusal("a job's name must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -")
    this.#functionOf(name)
    const { at, every, skipMissed = false } = checkKeys(when)
    if (at === undefined ? every === undefined : !isSeconds(at, 0))
      throw new Refusal('a job needs an interval, or a time in whole seconds since 1970')
    if (every !== undefined && !isSeconds(every, MINUTE))
      throw new Refusal("a job's interval must be whole seconds, and at least 60")
    if (typeof skipMissed !== 'boolean') throw new Refusal('the option to skip missed runs must be true or false')
    if (skipMissed && every === undefined) throw new Refusal('only a job with an interval can skip missed runs')
    let time = at ?? 0
    const isDelay = every === undefined && time > 0 && time < DELAY_MAX && this.#now >= 2 * DELAY_MAX
    if (isDelay) throw new Refusal("a job's time counts from 1970, and is no delay: add the ledger's time to it")
    if (every !== undefined && time <= this.#now) time += (Math.floor((this.#now - time) / every) + 1) * every
    this.#put({ name, time, every: every ?? 0, skipMissed, ...this.#placeOf(name, time) })
  }

  /**
   * What a job schedules keeps its place in the order, also among missed runs. But where time does not advance, jobs
   * could schedule each other for ever. So only one follow-up comes at once, and the next waits for a later ledger.
   */
  #placeOf(name: string, time: number): Pick<ScheduledJob, 'due' | 'status'> {
    const running = this.#running
    if (running === undefined) return { due: Math.max(time, this.#now), status: STATUS.waiting }
    const isOwn = name === running.name
    if (time > running.due || (isOwn && time >= running.time + MINUTE))
      return { due: Math.max(time, running.due), status: STATUS.waiting }
    if (!isOwn && running.status !== STATUS.followUp) return { due: running.due, status: STATUS.followUp }
    return { due: this.#now + 1, status: STATUS.waiting }
  }

  unschedule(name: string): void {
    const due = this.dueOf(name)
    if (due === undefined) return
    for (const key of [`job/${name}`, dueKeyOf(due, name), `failed/${name}`, `skip-missed/${name}`])
      this.#store.delete(key)
  }

  /** Returns when the job runs next, or undefined if it is not scheduled. */
  dueOf(name: string): number | undefined {
    return NAME.test(name) ? this.#store.get<Entry>(`job/${name}`)?.[2] : undefined
  }

  /** The job that runs next. */
  get first(): ScheduledJob | undefined {
    if (this.#opened === undefined && !isThere(this.#dir)) return undefined
    const [found] = this.#store.range<number>({ prefix: 'due/', from: this.#from, limit: 1 }).entries
    return found && this.#jobOf(found)
  }

  /** Yields all jobs in their order, each with the cause if its last try has failed or its function is paused. */
  *list(): Generator<ScheduledJob & { failure: string | null }> {
    for (let from: string | null = isThere(this.#dir) ? '' : null; from !== null;) {
      const page: { entries: [string, number][]; next: string | null } = this.#store.range({ prefix: 'due/', from })
      for (const job of page.entries.map((entry) => this.#jobOf(entry))) {
        const until = pausedUntil(this.#store, kindOf(job.name))
        const failure = this.#failureOf(job) ?? (until > job.due ? PAUSED : null)
        yield { ...job, due: Math.max(job.due, until), failure }
      }
      from = page.next
    }
  }

  /** Runs the jobs that are due. Returns whether the ledger's requests may run after them. */
  async runDue(host: JobHost): Promise<boolean> {
    const isEmpty = this.first === undefined
    const hadBacklog = this.#opened?.get('backlog', false) ?? false
    if (isEmpty && !hadBacklog) return true
    const stored = this.#store.get<[number, number] | undefined>('skipped')
    if (stored !== undefined && stored[0] > this.#now) {
      this.#skipped = stored
      this.#from = dueKeyOf(stored[1], '')
    }
    this.isBehind = !(await this.#runInOrder(host, hadBacklog))
    const hasBacklog = this.isBehind || this.#skipped !== undefined
    if (hasBacklog !== hadBacklog) {
      if (hasBacklog) this.#store.set('backlog', true)
      else this.#store.delete('backlog')
      this.endRequest(true)
    }
    if (`${this.#skipped}` !== `${stored}`) {
      if (this.#skipped === undefined) this.#store.delete('skipped')
      else this.#store.set('skipped', this.#skipped)
      this.endRequest(true)
    }
    // The nodes set a limit to learn whether jobs have spoilt an execution, which a request beside them would obscure.
    return !this.isBehind && (marks.jobLimit === undefined || this.ran.length === 0)
  }

  /** Returns false if due jobs are left for a later ledger. */
  async #runInOrder(host: JobHost, hadBacklog: boolean): Promise<boolean> {
    const most = marks.jobLimit ?? limits.jobs
    const pace = new JobPace(host.ticks)
    // Jobs that fall due together share a ledger if they are sure to fit. `onLedger` would run between the parts, so a
    // program that has it risks one execution that takes too long. What a ledger has left over goes by the estimates.
    const together = host.hasOnLedger ? most : Math.min(most, pace.safeRuns)
    // A limit from the nodes says that the jobs have been tried together, and have spoilt that execution.
    const isFirstTry = !hadBacklog && marks.jobLimit === undefined
    if (isFirstTry && together > 0 && !this.#hasMoreDueThan(together)) pace.grant(together)
    let [count, stops, skips] = [0, 0, 0]
    for (let job = this.first; job !== undefined && job.due <= this.#now; job = this.first) {
      const kind = kindOf(job.name)
      marks.jobFunction(kind)
      const until = pausedUntil(this.#store, kind)
      if (until > this.#now) {
        if (++skips > SKIPS_MAX && job.due !== this.#skipped?.[1]) return false
        this.#skip(job, until)
        continue
      }
      if (count >= most || stops >= STOPS_MAX || !host.hasRoom()) return false
      if (pace.isFull) {
        // A mere estimate is no reason to refuse requests.
        if (!host.hasRequests || this.#hasMoreDueThan(most - count)) return false
        pace.turnOff()
      }
      count++
      this.#from = dueKeyOf(job.due, job.name)
      const stop = marks.stopOfJob(job)
      const wasStopped = job.status > STATUS.error
      if (stop !== undefined) {
        stops++
        // The next job may be bad too, and would get the work before this one discarded once more.
        pace.fill()
        this.#recordStop(job, stop, pace.estimateOf(kind).errorMs)
        host.onFailure(job.name, new Refusal(this.#failureOf({ ...job, status: STATUS[stop] }) as string))
      } else if (wasStopped && this.#now < this.#store.get('stopped', 0) + MINUTE) {
        // Many such jobs would otherwise leave no time for anything else.
        this.#fail(job, job.status, MINUTE)
      } else await this.#run(job, host, pace)
    }
    return true
  }

  #recordStop(job: ScheduledJob, stop: 'time' | 'crash' | 'differed', errorMs: number): void {
    const kind = kindOf(job.name)
    const last = this.#store.get<number | undefined>(`failed/${job.name}`)
    const pause = last === undefined ? PARTY_PAUSE.first : 2 * last
    // The results of a sound job differ too, if a call times out on only some validators. That rarely repeats.
    if (stop === 'differed' && pause < MINUTE && this.#store.get(`party/${kind}`, false)) {
      // Many such jobs would keep users out, since each try costs discarded executions.
      if (this.#store.range({ prefix: `job/${kind}/`, limit: 1 }).next !== null)
        countFault(this.#store, kind, this.#now, 'stop', errorMs)
      this.#fail(job, STATUS.error, pause)
      return
    }
    this.#store.set('stopped', this.#now)
    countFault(this.#store, kind, this.#now, job.status > STATUS.error ? 'repeated stop' : 'stop', errorMs)
    this.#fail(job, STATUS[stop], STOPPED_PAUSE)
  }

  /** Passes over all jobs of a paused function that are due in the same second as this one. */
  #skip({ name, due }: ScheduledJob, until: number): void {
    // "0" follows the slash, and "-" is the first character that a name may have.
    this.#from = dueKeyOf(due, name.includes('/') ? `${kindOf(name)}0` : `${name}-`)
    this.#skipped = [Math.min(until, this.#skipped?.[0] ?? until), due]
  }

  #hasMoreDueThan(count: number): boolean {
    // A program may have set `limits.jobs` to Infinity, which `range` refuses.
    const limit = Math.ceil(Math.min(count, Number.MAX_SAFE_INTEGER))
    return this.#store.range({ prefix: 'due/', from: this.#from, to: dueKeyOf(this.#now + 1, ''), limit }).next !== null
  }

  async #run(job: ScheduledJob, host: JobHost, pace: JobPace): Promise<void> {
    const { name, every, due } = job
    // Marks and stops keep the stored time, so that a stop still fits when the ledger is repeated later.
    const time = job.skipMissed ? this.#now - ((this.#now - job.time) % every) : job.time
    const kind = kindOf(name)
    pace.count(kind)
    // Stopped jobs come back together each minute, and a fault that shows only at the end would cost all their work.
    if (job.status > STATUS.error) pace.grant(0)
    marks.job(host.sender, job)
    this.ran.push(name)
    this.#running = job
    const refusal = await host.transact(name, async (ledger) => {
      // The schedule moves on first, so that the job can replace or remove itself.
      if (every === 0) this.unschedule(name)
      else this.#put({ ...job, time: time + every, due: Math.max(time + every, due), status: STATUS.waiting })
      const result = await this.#functionOf(name)({ id: name.slice(kind.length + 1), time }, ledger)
      // A returned error fails, as it does from a handler.
      if (result instanceof Error) throw result
    })
    this.#running = undefined
    const outcome = host.partyOutcome(refusal !== null)
    if (outcome !== 'none' && !this.#store.get(`party/${kind}`, false)) {
      this.#store.set(`party/${kind}`, true)
      this.endRequest(true)
    }
    if (refusal === null) return
    const last = this.#store.get(`failed/${name}`, MINUTE)
    const partyPause = last < MINUTE ? Math.min(2 * last, PARTY_PAUSE.most) : PARTY_PAUSE.first
    // The pause begins after the wait. Its true length differs between nodes, so the longest one counts.
    const wait = outcome === 'timeout' ? Math.ceil(Math.min(limits.partyWaitMs / 1000, MINUTE)) : 0
    // Waiting for other validators is no fault of the function. But its other jobs would wait too, and keep users out.
    if (outcome === 'timeout') pauseUntil(this.#store, kind, this.#now + wait + partyPause)
    else {
      marks.jobError()
      const { errorMs } = pace.estimateOf(kind)
      // The next tick will say what this error has cost.
      if (errorMs === 0) pace.fill()
      countFault(this.#store, kind, this.#now, 'error', errorMs)
    }
    this.#fail(job, STATUS.error, outcome === 'timeout' || outcome === 'refused' ? partyPause : MINUTE, wait)
    host.onFailure(name, refusal)
  }

  #fail(job: ScheduledJob, status: number, pause: number, wait = 0): void {
    this.#put({ ...job, due: this.#now + wait + pause, status })
    this.#store.set(`failed/${job.name}`, status === STATUS.error ? pause : STOPPED_PAUSE)
    this.endRequest(true)
  }

  #jobOf([dueKey, status]: [string, number]): ScheduledJob {
    const name = dueKey.slice(dueKeyOf(0, '').length)
    const [time, every, due] = this.#store.get<Entry>(`job/${name}`) as Entry
    return { name, time, every, due, status, skipMissed: every > 0 && this.#store.get(`skip-missed/${name}`, false) }
  }

  /** The library of release 0.5 has stored only the pause. */
  #failureOf({ name, status }: ScheduledJob): string | null {
    const pause = this.#store.get<number>(`failed/${name}`)
    if (pause === undefined) return null
    if (pause < MINUTE) return NOT_AGREED
    return FAILURES[status] ?? (FAILURES[pause === STOPPED_PAUSE ? STATUS.crash : STATUS.error] as string)
  }

  /** `status` shows only what the last execution has printed, so each one repeats this until the job has succeeded. */
  warnings(): string[] {
    const page = this.#opened?.range({ prefix: 'failed/', limit: 1 })
    const [key, pause] = page?.entries[0] ?? []
    if (key === undefined) return []
    const name = key.slice('failed/'.length)
    const others = page?.next === null ? '' : ', as have others'
    const isParty = Number(pause) < MINUTE
    const interval = isParty ? 'few seconds' : pause === STOPPED_PAUSE ? 'ten minutes' : 'minute'
    const cause = isParty ? NOT_AGREED : FAILURES[this.#store.get(dueKeyOf(this.dueOf(name) ?? 0, name), 0)]
    const warning = `job ${name} has failed${others}, and is tried again every ${interval}`
    return cause === undefined ? [warning] : [warning, `the cause: ${cause}`]
  }

  endRequest(isKept: boolean): void {
    this.#opened?.endRequest(isKept)
  }

  /** Saves the schedule, and tells the node when it needs the next ledger. */
  save(): void {
    const due = Math.min(this.first?.due ?? Infinity, this.#skipped?.[0] ?? Infinity)
    // An `onLedger` that always schedules a job for now must not ask for ledgers without a pause.
    const least = this.ran.length > 0 && !this.isBehind ? 1 : 0
    if (due !== Infinity) marks.nextJob(Math.max(least, due - this.#now))
    this.#opened?.save(this.#now)
  }

  get #store(): Store {
    this.#opened ??= new Store(new Tree(this.#dir), this.#readOnly, () => {}, { keyFiles: new KeyFiles([]) })
    return this.#opened
  }

  #put({ name, time, every, due, status, skipMissed }: ScheduledJob): void {
    const key = dueKeyOf(due, name)
    this.unschedule(name)
    this.#store.set(`job/${name}`, [time, every, due])
    this.#store.set(key, status)
    if (skipMissed) this.#store.set(`skip-missed/${name}`, true)
    if (key < this.#from) this.#from = key
  }

  #functionOf(name: string): (job: Job, ledger: Ledger) => unknown {
    const kind = kindOf(name)
    const found = Object.hasOwn(this.#functions, kind) ? this.#functions[kind] : undefined
    if (found === undefined) throw new Refusal(`the contract has no function for the job ${name}`)
    return found
  }
}
