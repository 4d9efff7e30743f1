import { setMaxListeners } from 'node:events'
import type { PublicKey } from '../../model/index.js'
import { READS_PER_USER, ReadError } from '../../users/index.js'

export const QUEUE_LIMITS = {
  /** Waiting reads of all users. */
  reads: 4096,
  /** Their contents. This is also the largest message that a user can be allowed. */
  bytes: 64 * 1024 * 1024,
  /** The time until the contract starts. */
  waitMs: 10_000,
  /** The time between two starts while a ledger is under way. Each step of that ledger would else wait for several reads. */
  gapMs: 5
}

/** A read whose turn has come. */
export interface Turn {
  /** Aborted with a ReadError when the read is cancelled, or has waited too long. */
  signal: AbortSignal
  /** Ends the limit on waiting, because the contract starts. */
  started(): void
}

interface Read {
  user: UserReads
  bytes: number
  start(): Promise<void>
  /** Rejects a waiting read, or aborts a running read. */
  cancel(error: ReadError): void
}

interface UserReads {
  key: PublicKey
  waiting: Read[]
  waitingBytes: number
  running: number
}

/** Runs a bounded number of reads at once. Users take turns, and a full queue drops reads of the user who holds most. */
export class ReadQueue {
  readonly #concurrency: number
  readonly #isLedgerUnderWay: () => boolean
  /** The users who have reads, in the order of their turns. */
  readonly #users = new Map<PublicKey, UserReads>()
  readonly #running = new Map<Read, Promise<void>>()
  #waiting = 0
  #waitingBytes = 0
  #gap: NodeJS.Timeout | undefined
  #isStopped = false

  constructor(concurrency: number, isLedgerUnderWay: () => boolean) {
    this.#isLedgerUnderWay = isLedgerUnderWay
    this.#concurrency = concurrency
  }

  /** Calls `work` in its turn. Rejects with a ReadError if that turn never comes. */
  run<T>(key: PublicKey, bytes: number, signal: AbortSignal, work: (turn: Turn) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const user = this.#users.get(key) ?? { key, waiting: [], waitingBytes: 0, running: 0 }
      if (this.#isStopped || signal.aborted) throw cancelled()
      if (user.waiting.length + user.running >= READS_PER_USER) {
        throw new ReadError('busy', `a user may have ${READS_PER_USER} unanswered reads: wait for answers`)
      }
      const abort = new AbortController()
      const onAbort = (): void => read.cancel(cancelled())
      const timer = setTimeout(() => read.cancel(tooLate(this.#running.has(read))), QUEUE_LIMITS.waitMs)
      const started = (): void => clearTimeout(timer)
      const end = (): void => {
        clearTimeout(timer)
        signal.removeEventListener('abort', onAbort)
        if (user.waiting.length + user.running === 0) this.#users.delete(key)
      }
      const read: Read = {
        user,
        bytes,
        start: async () => {
          await work({ signal: abort.signal, started }).then(resolve, reject)
          this.#running.delete(read)
          user.running--
          end()
          this.#startNext()
        },
        cancel: (error) => {
          if (this.#running.has(read)) return abort.abort(error)
          this.#dequeue(read)
          end()
          reject(error)
        }
      }
      // All reads of a connection share its signal.
      setMaxListeners(0, signal)
      signal.addEventListener('abort', onAbort)
      this.#enqueue(read)
      this.#startNext()
      this.#shed()
    })
  }

  /** Cancels all reads, and waits for those that run. */
  async stop(): Promise<void> {
    this.#isStopped = true
    clearTimeout(this.#gap)
    const waiting = [...this.#users.values()].flatMap((user) => user.waiting)
    for (const read of [...waiting, ...this.#running.keys()]) read.cancel(cancelled())
    await Promise.all(this.#running.values())
  }

  #enqueue(read: Read): void {
    this.#users.set(read.user.key, read.user)
    read.user.waiting.push(read)
    read.user.waitingBytes += read.bytes
    this.#waitingBytes += read.bytes
    this.#waiting++
  }

  #dequeue(read: Read): void {
    read.user.waiting.splice(read.user.waiting.indexOf(read), 1)
    read.user.waitingBytes -= read.bytes
    this.#waitingBytes -= read.bytes
    this.#waiting--
  }

  #startNext(): void {
    for (let read = this.#findNext(); read !== undefined; read = this.#findNext()) {
      const { user } = read
      this.#dequeue(read)
      this.#users.delete(user.key)
      this.#users.set(user.key, user)
      user.running++
      this.#running.set(read, read.start())
      if (this.#isLedgerUnderWay()) this.#gap = setTimeout(() => this.#endGap(), QUEUE_LIMITS.gapMs)
    }
  }

  #endGap(): void {
    this.#gap = undefined
    this.#startNext()
  }

  #findNext(): Read | undefined {
    const free = this.#concurrency - this.#running.size
    if (free === 0 || this.#gap !== undefined) return undefined
    for (const { waiting, running } of this.#users.values()) {
      // The last place is for a user who has none, so that one user's endless reads cannot shut the others out.
      if (waiting.length > 0 && (running === 0 || free > 1)) return waiting[0]
    }
    return undefined
  }

  #shed(): void {
    while (this.#waiting > QUEUE_LIMITS.reads) this.#dropNewestOf((user) => user.waiting.length)
    while (this.#waitingBytes > QUEUE_LIMITS.bytes) this.#dropNewestOf((user) => user.waitingBytes)
  }

  #dropNewestOf(weigh: (user: UserReads) => number): void {
    const heaviest = [...this.#users.values()].reduce((most, user) => (weigh(user) >= weigh(most) ? user : most))
    heaviest.waiting
      .at(-1)
      ?.cancel(new ReadError('busy', 'too many reads wait at this node: try again, or ask another'))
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
