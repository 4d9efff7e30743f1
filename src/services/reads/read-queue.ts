/**
 * Schedules the read-only runs of the contract. A turn is one execution, which serves one read or a group of them, and
 * a bounded number of turns run concurrently. If a group fails, its reads are repeated one by one.
 *
 * Anybody can send reads, so the queue is fair and bounded. Users are served round-robin, and the last free slot is
 * kept for users who have nothing running. Reads that are expected to be slow run alone. A full queue drops the newest
 * read of the user who holds the most. While a ledger is under way, turns are spaced out so as not to delay it.
 */

import { setMaxListeners } from 'node:events'
import type { PublicKey } from '../../model/index.js'
import { COST_LIMITS, CostBook } from '../../users/cost-book.js'
import { READS_PER_USER, ReadError } from '../../users/index.js'

export const QUEUE_LIMITS = {
  /** Waiting reads of all users. */
  reads: 4096,
  /** Their contents. This is also the largest message that a user can be allowed. */
  bytes: 64 * 1024 * 1024,
  /** The longest that a read may wait until the contract starts. */
  waitMs: 10_000,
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
  groupBytes: 64 * 1024
}

/** The turn of one read, or of a group of reads that share an execution. */
export interface Turn {
  /** Aborted with a ReadError when all its reads are cancelled, or have waited too long. */
  signal: AbortSignal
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
  timer: NodeJS.Timeout
  resolve(answer: Answer): void
  reject(error: unknown): void
  unlisten(): void
}

interface Group<Job, Answer> {
  reads: Read<Job, Answer>[]
  abort: AbortController
}

interface UserReads<Job, Answer> {
  key: PublicKey
  waiting: Read<Job, Answer>[]
  waitingBytes: number
  running: number
}

export class ReadQueue<Job, Answer> {
  readonly costs = new CostBook()
  readonly #options: ReadQueueOptions<Job, Answer>
  /** The users who have reads, in the order of their turns. */
  readonly #users = new Map<PublicKey, UserReads<Job, Answer>>()
  readonly #running = new Map<Group<Job, Answer>, Promise<void>>()
  #waiting = 0
  #waitingBytes = 0
  #gap: NodeJS.Timeout | undefined
  #fillTimer: NodeJS.Timeout | undefined
  #gathering: NodeJS.Immediate | undefined
  #isStopped = false

  constructor(options: ReadQueueOptions<Job, Answer>) {
    this.#options = options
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
        timer: setTimeout(() => this.#cancel(read, this.#explainWait(read)), QUEUE_LIMITS.waitMs),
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
    clearImmediate(this.#gathering)
    const waiting = [...this.#users.values()].flatMap((user) => user.waiting)
    const running = [...this.#running.keys()].flatMap((group) => group.reads)
    for (const read of [...waiting, ...running]) this.#cancel(read, cancelled())
    await Promise.all(this.#running.values())
  }

  #checkReady({ job }: Read<Job, Answer>): string | null {
    return this.#options.checkReady?.(job) ?? null
  }

  #explainWait(read: Read<Job, Answer>): ReadError {
    const lack = this.#checkReady(read)
    return lack === null ? tooLate(read.group !== null) : new ReadError('unavailable', lack)
  }

  /** Rejects a waiting read. A running read is aborted once nobody waits for its group. */
  #cancel(read: Read<Job, Answer>, error: ReadError): void {
    read.cancelled ??= error
    if (read.group === null) {
      this.#dequeue(read)
      this.#end(read)
      read.reject(error)
    } else if (read.group.reads.every((each) => each.cancelled !== null)) read.group.abort.abort(error)
  }

  #end({ timer, unlisten, user }: Read<Job, Answer>): void {
    clearTimeout(timer)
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
    for (let reads = this.#takeGroup(); reads.length > 0; reads = this.#takeGroup()) {
      const group = { reads, abort: new AbortController() }
      for (const read of reads) read.group = group
      this.#running.set(group, this.#serve(group))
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

  /** Takes one read of each user in turn, until the group is full. */
  #takeGroup(): Read<Job, Answer>[] {
    const free = this.#options.concurrency - this.#running.size
    if (free === 0 || this.#waiting === 0 || this.#gap !== undefined) return []
    const size = this.#options.groupSize()
    if (this.#waiting < size && this.#running.size > 0 && this.#fillTimer !== undefined) return []
    const reads: Read<Job, Answer>[] = []
    const members = new Set<UserReads<Job, Answer>>()
    let bytes = 0
    // A user who is served moves to the map's end, where this loop meets it again.
    for (const user of this.#users.values()) {
      const read = user.waiting.find((each) => this.#checkReady(each) === null)
      // The last place is for users who have none, so that one user's endless reads cannot shut the others out.
      if (read === undefined || (user.running > 0 && free === 1 && !members.has(user))) continue
      if (this.costs.estimate(user.key) > COST_LIMITS.shareMs) {
        // Keys cost nothing, so slowness is tracked by address. Slow reads get neither the last slot nor a place in a
        // group.
        if (reads.length > 0 || (free === 1 && this.#running.size > 0)) continue
        read.isAlone = true
      }
      bytes += read.bytes
      if (reads.length > 0 && (read.isAlone || bytes > QUEUE_LIMITS.groupBytes)) break
      this.#dequeue(read)
      this.#users.delete(user.key)
      this.#users.set(user.key, user)
      user.running++
      members.add(user)
      reads.push(read)
      if (reads.length === size || read.isAlone) break
    }
    return reads
  }

  async #serve(group: Group<Job, Answer>): Promise<void> {
    const { reads, abort } = group
    let startedMs: number | undefined
    const started = (): void => {
      startedMs = performance.now()
      // A group may fail, and its reads then wait on. Its own time is short.
      if (reads.length === 1) clearTimeout(reads[0]?.timer)
    }
    const jobs = reads.map(({ job }) => job)
    const outcome = await this.#options.serve(jobs, { signal: abort.signal, started }).then(
      (answers) => ({ answers, error: null }),
      (error: unknown) => ({ answers: null, error })
    )
    this.#running.delete(group)
    // A group that has failed does not show whose read was at fault.
    if (startedMs !== undefined && (reads.length === 1 || outcome.answers !== null)) {
      const spent = { requests: 1, ms: (performance.now() - startedMs) / reads.length }
      this.costs.record(reads.map(({ user }) => [user.key, spent]))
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
    const heaviest = [...this.#users.values()].reduce((most, user) => (weigh(user) >= weigh(most) ? user : most))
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
