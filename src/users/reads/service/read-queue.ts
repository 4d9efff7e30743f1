/**
 * Schedules the read-only runs of the contract. A turn is one execution, which serves one read or a group of them, and
 * a bounded number of turns run concurrently. If a group fails, its reads are repeated one by one.
 *
 * Anybody can send reads, so the queue is fair and bounded. Users are served round-robin, and the last free slot is
 * kept for users who have nothing running. Reads that are expected to be slow run alone. A full queue drops the newest
 * read of the user who holds the most. While a ledger is under way, turns are spaced out so as not to delay it.
 *
 * A read that crashes or hangs ends its program. So the reads of suspects (offenders.ts) run apart: one at a time, in a
 * program that serves nobody else, and with a rest after each failure. However many they are, they take one slot.
 */

import { setMaxListeners } from 'node:events'
import type { PublicKey } from '../../../base/model/index.ts'
import { setActiveTimeout } from '../../../base/util/active-clock.ts'
import { LightSignal, type Signal } from '../../../base/util/light-signal.ts'
import { restAfter } from '../../../base/util/pause.ts'
import { COST_LIMITS, CostBook } from '../../../base/util/rates/cost-book.ts'
import { READS_PER_USER, ReadError } from '../../index.ts'
import { Offenders } from './offenders.ts'

export const QUEUE_LIMITS = {
  /** Waiting reads of all users. */
  reads: 4096,
  /** Their contents. This is also the largest message that a user can be allowed. */
  bytes: 64 * 1024 * 1024,
  /** The longest that a read may wait until the contract starts. */
  waitMs: 10_000,
  /** A read whose group runs at that moment gets this much longer. */
  graceMs: 1000,
  /**
   * The time between two starts while a ledger is under way. Each step of that ledger would otherwise wait for several
   * reads.
   */
  gapMs: 5,
  /**
   * A group that is not full waits this long for a running turn to finish, because another runner would have to start
   * and warm up first.
   */
  patienceMs: 20,
  /** The contents of the reads that share a turn. */
  groupBytes: 64 * 1024,
  /** After a suspect's read has failed, the next one waits as long as that has taken, but at most this long. */
  rest: { factor: 1, mostMs: 1000 }
}

/** The turn of one read, or of a group of reads that share an execution. */
export interface Turn {
  /** Aborted with a ReadError when all its reads are cancelled, or have waited too long. */
  signal: Signal
  /** True for a suspect's read, which must not run in a program that serves other users. */
  isApart: boolean
  /** Ends the limit on waiting, because the contract starts. */
  started(): void
}

export interface ReadQueueOptions<Job, Answer> {
  concurrency: number
  isLedgerUnderWay(): boolean
  /**
   * Returns why a job cannot start yet, or null. Such a job takes no turn, and holds up no other. `wake` makes the
   * queue ask again.
   */
  checkReady?(job: Job): string | null
  /** How many reads may share the next turn. */
  groupSize(): number
  /** Gives an answer for each job. After null, each of several jobs gets a turn of its own. */
  serve(jobs: Job[], turn: Turn): Promise<Answer[] | null>
}

interface Read<Job, Answer> {
  job: Job
  user: UserReads<Job, Answer>
  bytes: number
  /** True after its group has failed. */
  isAlone: boolean
  /** Null while the read waits. */
  group: Group<Job, Answer> | null
  cancelled: ReadError | null
  endWaitLimit(): void
  resolve(answer: Answer): void
  reject(error: unknown): void
  unlisten(): void
}

interface Group<Job, Answer> {
  reads: Read<Job, Answer>[]
  signal: LightSignal
  isApart: boolean
  beganMs: number
  /** When the contract started on it. */
  startedMs?: number
  ended?: Promise<void>
}

interface Outcome<Answer> {
  answers: Answer[] | null
  error: unknown
}

interface UserReads<Job, Answer> {
  key: PublicKey
  waiting: Read<Job, Answer>[]
  waitingBytes: number
  running: number
}

export class ReadQueue<Job, Answer> {
  readonly #costs = new CostBook()
  readonly #offenders = new Offenders()
  readonly #options: ReadQueueOptions<Job, Answer>
  /** The users who have reads, in the order of their turns. */
  readonly #users = new Map<PublicKey, UserReads<Job, Answer>>()
  /** The outgrown tables of a Map would keep the groups in memory until a full collection. */
  #running: Group<Job, Answer>[] = []
  #waiting = 0
  #waitingBytes = 0
  #gap: NodeJS.Timeout | undefined
  #fillTimer: NodeJS.Timeout | undefined
  #rest: NodeJS.Timeout | undefined
  #gathering: NodeJS.Immediate | undefined
  #isStopped = false

  constructor(options: ReadQueueOptions<Job, Answer>) {
    this.#options = options
  }

  arrived(user: PublicKey, address: string): void {
    this.#costs.arrived(user, address)
    this.#offenders.arrived(user, address)
  }

  originOf(user: PublicKey): string | undefined {
    return this.#costs.originOf(user)
  }

  /** Serves `job` in its turn. Rejects with a ReadError if that turn never comes. */
  run(key: PublicKey, bytes: number, signal: AbortSignal, job: Job): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const user = this.#users.get(key) ?? { key, waiting: [], waitingBytes: 0, running: 0 }
      if (this.#isStopped || signal.aborted) throw cancelled()
      if (user.waiting.length + user.running >= READS_PER_USER) {
        throw new ReadError('busy', `a user may have ${READS_PER_USER} unanswered reads: wait for answers`)
      }
      const onAbort = (): void => this.#cancel(read, cancelled())
      const read: Read<Job, Answer> = {
        job,
        user,
        bytes,
        isAlone: false,
        group: null,
        cancelled: null,
        endWaitLimit: setActiveTimeout(() => this.#expire(read), QUEUE_LIMITS.waitMs),
        resolve,
        reject,
        unlisten: () => signal.removeEventListener('abort', onAbort)
      }
      // All reads of a connection share its signal.
      setMaxListeners(0, signal)
      signal.addEventListener('abort', onAbort)
      this.#enqueue(read, user.waiting.length)
      this.#startSoon()
      this.#shed()
    })
  }

  wake(): void {
    if (this.#waiting > 0) this.#startSoon()
  }

  /** Cancels all reads, and waits for those that run. */
  async stop(): Promise<void> {
    this.#isStopped = true
    clearTimeout(this.#gap)
    clearTimeout(this.#fillTimer)
    clearTimeout(this.#rest)
    clearImmediate(this.#gathering)
    const waiting = [...this.#users.values()].flatMap((user) => user.waiting)
    const running = this.#running.flatMap((group) => group.reads)
    for (const read of [...waiting, ...running]) this.#cancel(read, cancelled())
    await Promise.all(this.#running.map(({ ended }) => ended))
  }

  #checkReady({ job }: Read<Job, Answer>): string | null {
    return this.#options.checkReady?.(job) ?? null
  }

  #explainWait(read: Read<Job, Answer>): ReadError {
    const lack = this.#checkReady(read)
    return lack === null ? tooLate(read.group !== null) : new ReadError('unavailable', lack)
  }

  /**
   * In a long queue, every group starts just before its reads expire. Aborting it would end the program, and make suspects
   * of its users. So a group that has started gets the time to finish.
   */
  #expire(read: Read<Job, Answer>): void {
    const cancel = (): void => this.#cancel(read, this.#explainWait(read))
    if (read.group?.startedMs === undefined) cancel()
    else read.endWaitLimit = setActiveTimeout(cancel, QUEUE_LIMITS.graceMs)
  }

  /** Rejects a waiting read. A running read is aborted once nobody waits for its group. */
  #cancel(read: Read<Job, Answer>, error: ReadError): void {
    read.cancelled ??= error
    if (read.group === null) {
      this.#dequeue(read)
      this.#end(read)
      read.reject(error)
    } else if (read.group.reads.every((each) => each.cancelled !== null)) read.group.signal.abort(error)
  }

  #end({ endWaitLimit, unlisten, user }: Read<Job, Answer>): void {
    endWaitLimit()
    unlisten()
    if (user.waiting.length + user.running === 0) this.#users.delete(user.key)
  }

  #enqueue(read: Read<Job, Answer>, place: number): void {
    this.#users.set(read.user.key, read.user)
    read.user.waiting.splice(place, 0, read)
    read.user.waitingBytes += read.bytes
    this.#waitingBytes += read.bytes
    this.#waiting++
  }

  #dequeue(read: Read<Job, Answer>): void {
    read.user.waiting.splice(read.user.waiting.indexOf(read), 1)
    read.user.waitingBytes -= read.bytes
    this.#waitingBytes -= read.bytes
    this.#waiting--
  }

  /** The reads that arrive in one pass of the event loop can then share a turn. */
  #startSoon(): void {
    if (this.#options.groupSize() === 1 || this.#isStopped) this.#startNext()
    else {
      this.#gathering ??= setImmediate(() => {
        this.#gathering = undefined
        this.#startNext()
      })
    }
  }

  #startNext(): void {
    for (let group = this.#takeTurn(); group !== null; group = this.#takeTurn()) {
      for (const read of group.reads) read.group = group
      this.#running.push(group)
      group.ended = this.#serve(group)
      clearTimeout(this.#fillTimer)
      this.#fillTimer = setTimeout(() => this.#endFillWait(), QUEUE_LIMITS.patienceMs)
      if (this.#options.isLedgerUnderWay()) this.#gap = setTimeout(() => this.#endGap(), QUEUE_LIMITS.gapMs)
    }
  }

  #endFillWait(): void {
    this.#fillTimer = undefined
    this.#startNext()
  }

  #endGap(): void {
    this.#gap = undefined
    this.#startNext()
  }

  #endRest(): void {
    this.#rest = undefined
    this.#startNext()
  }

  #takeTurn(): Group<Job, Answer> | null {
    const free = this.#options.concurrency - this.#running.length
    if (free === 0 || this.#waiting === 0 || this.#gap !== undefined) return null
    const groupOf = (reads: Read<Job, Answer>[], isApart: boolean): Group<Job, Answer> | null =>
      reads.length === 0 ? null : { reads, isApart, signal: new LightSignal(), beganMs: performance.now() }
    if (free > 1) return groupOf(this.#takeSuspect(), true) ?? groupOf(this.#takeGroup(free), false)
    // A suspect gets the last slot only if it is the node's only one, and nobody else wants it.
    return (
      groupOf(this.#takeGroup(free), false) ?? (this.#running.length > 0 ? null : groupOf(this.#takeSuspect(), true))
    )
  }

  /** Takes one read of the suspect with the least debt, so that an honest user with bad luck passes an attacker. */
  #takeSuspect(): Read<Job, Answer>[] {
    if (this.#rest !== undefined || !this.#offenders.hasSuspects) return []
    if (this.#running.some(({ isApart }) => isApart)) return []
    let best: { read: Read<Job, Answer>; debt: number } | null = null
    for (const user of this.#users.values()) {
      // Whole seconds make the keys of one address equal, so that they keep their order.
      const debt = Math.ceil(this.#offenders.debtOf(user.key) / 1000)
      if (debt === 0 || (best !== null && debt >= best.debt)) continue
      const read = user.waiting.find((each) => this.#checkReady(each) === null)
      if (read !== undefined) best = { read, debt }
    }
    if (best === null) return []
    this.#take(best.read)
    return [best.read]
  }

  /** Takes one read of each user in turn, until the group is full. */
  #takeGroup(free: number): Read<Job, Answer>[] {
    const size = this.#options.groupSize()
    if (this.#waiting < size && this.#fillTimer !== undefined && this.#expectsFreeRunner()) return []
    const { hasSuspects } = this.#offenders
    const reads: Read<Job, Answer>[] = []
    const members = new Set<UserReads<Job, Answer>>()
    let bytes = 0
    // A user who is served moves to the map's end, where this loop meets it again.
    for (const user of this.#users.values()) {
      if (hasSuspects && this.#offenders.debtOf(user.key) > 0) continue
      const read = user.waiting.find((each) => this.#checkReady(each) === null)
      // The last place is for users who have none, so that one user's endless reads cannot shut the others out.
      if (read === undefined || (free === 1 && !members.has(user) && this.#holdsSlot(user))) continue
      if (this.#costs.estimate(user.key) > COST_LIMITS.shareMs) {
        // Keys cost nothing, so slowness is tracked by address. Slow reads get neither the last slot nor a place in a
        // group.
        if (reads.length > 0 || (free === 1 && this.#running.length > 0)) continue
        read.isAlone = true
      }
      bytes += read.bytes
      if (reads.length > 0 && (read.isAlone || bytes > QUEUE_LIMITS.groupBytes)) break
      this.#take(read)
      members.add(user)
      reads.push(read)
      if (reads.length === size || read.isAlone) break
    }
    return reads
  }

  #take(read: Read<Job, Answer>): void {
    const { user } = read
    this.#dequeue(read)
    this.#users.delete(user.key)
    this.#users.set(user.key, user)
    user.running++
  }

  /** A turn that has already run for long will not end soon, and no suspect's runner serves anybody else. */
  #expectsFreeRunner(): boolean {
    const sinceMs = performance.now() - QUEUE_LIMITS.patienceMs
    return this.#running.some(({ isApart, beganMs }) => !isApart && beganMs > sinceMs)
  }

  /** Also true for a new key if those of its address hold all other slots, in which their first reads might hang. */
  #holdsSlot({ key, running }: UserReads<Job, Answer>): boolean {
    if (running > 0) return true
    const origin = this.#offenders.originIfUnproven(key)
    if (origin === null || this.#running.length === 0) return false
    return this.#running.every(({ reads }) =>
      reads.some(({ user }) => this.#offenders.originIfUnproven(user.key) === origin)
    )
  }

  /** Records how a turn has ended whose contract had started. A fault of this node counts against nobody. */
  #judge({ reads, isApart }: Group<Job, Answer>, { answers, error }: Outcome<Answer>, tookMs: number): void {
    const isServed = answers !== null
    const hasFailed = error instanceof ReadError && error.code === 'failed'
    for (const { user, cancelled } of reads) {
      if (isServed) this.#offenders.succeeded(user.key)
      // The reads of a failed group are judged when they run alone. A user who has left would escape that.
      else if (hasFailed || cancelled !== null) this.#offenders.failed(user.key, tookMs)
    }
    if (isApart && !isServed && !this.#isStopped)
      this.#rest = setTimeout(() => this.#endRest(), restAfter(tookMs, QUEUE_LIMITS.rest))
  }

  async #serve(group: Group<Job, Answer>): Promise<void> {
    const { reads, signal, isApart } = group
    const started = (): void => {
      group.startedMs = performance.now()
      // A group may fail, and its reads then wait on. Its own time is short.
      if (reads.length === 1) reads[0]?.endWaitLimit()
    }
    const jobs = reads.map(({ job }) => job)
    const outcome = await this.#options.serve(jobs, { signal, isApart, started }).then(
      (answers) => ({ answers, error: null }),
      (error: unknown) => ({ answers: null, error })
    )
    this.#running = this.#running.filter((other) => other !== group)
    const { startedMs } = group
    if (startedMs !== undefined) this.#judge(group, outcome, performance.now() - startedMs)
    // A group that has failed does not show whose read was at fault.
    if (startedMs !== undefined && (reads.length === 1 || outcome.answers !== null)) {
      const spent = { requests: 1, ms: (performance.now() - startedMs) / reads.length }
      this.#costs.record(reads.map(({ user }) => [user.key, spent]))
    }
    for (const [index, read] of reads.entries()) {
      read.user.running--
      read.group = null
      const error = outcome.error ?? read.cancelled
      if (outcome.answers !== null) read.resolve(outcome.answers[index] as Answer)
      else if (error !== null) read.reject(error)
      else {
        read.isAlone = true
        this.#enqueue(read, 0)
        continue
      }
      this.#end(read)
    }
    this.#startSoon()
  }

  #shed(): void {
    while (this.#waiting > QUEUE_LIMITS.reads) this.#dropNewestOf((user) => user.waiting.length)
    while (this.#waitingBytes > QUEUE_LIMITS.bytes) this.#dropNewestOf((user) => user.waitingBytes)
  }

  #dropNewestOf(weigh: (user: UserReads<Job, Answer>) => number): void {
    const heaviest = this.#users.values().reduce((most, user) => (weigh(user) >= weigh(most) ? user : most))
    const newest = heaviest.waiting.at(-1) as Read<Job, Answer>
    this.#cancel(newest, new ReadError('busy', 'too many reads wait at this node: try again, or ask another'))
  }
}

function cancelled(): ReadError {
  return new ReadError('unavailable', 'the read was cancelled, because its connection or the node has stopped')
}

function tooLate(hadTurn: boolean): ReadError {
  const rest = `within ${QUEUE_LIMITS.waitMs / 1000} s: try again, or ask another node`
  return hadTurn
    ? new ReadError('unavailable', `the newest agreed state was not ready for reading ${rest}`)
    : new ReadError('busy', `the read did not get its turn ${rest}`)
}
