import type { PublicKey } from '../../base/model/index.ts'
import { TimeShare } from '../../base/util/rates/time-share.ts'

/** A user counts as a sender for this many ledgers after their last input. */
const REMEMBERED_LEDGERS = 64
/**
 * At most this many closed-loop users are remembered, each for `CLOSED_LOOP_MS` or `CLOSED_LOOP_LEDGERS`, whichever
 * lasts longer. A user who pauses for longer will not notice a delay of half a ledger.
 */
const CLOSED_LOOP_MAX = 64
const CLOSED_LOOP_MS = 2000
const CLOSED_LOOP_LEDGERS = 4
/** The fraction of time for ledgers with pipelined inputs, and how much of it may be used in one burst. */
const PIPELINED_SHARE = 1 / 3
const PIPELINED_BURST_MS = 300
/** Other nodes' pipelined inputs use up the share too. This timeout keeps them from starving this node's inputs. */
const PIPELINED_WAIT_MS = 1000

/**
 * Keeps pipelining users from delaying closed-loop users, at this node or another. `PendingInputs` asks it how long
 * pipelined inputs must wait before they are proposed.
 *
 * A closed-loop user sends an input and waits for the answer. A pipelining user sends the next input earlier, which
 * keeps ledgers running back to back. Everybody else's input then waits half a ledger on average.
 *
 * While a closed-loop user is active, pipelined inputs get at most a third of the time. For the rest of the time, a
 * closed-loop user's input starts a ledger immediately. Users of other nodes are classified by the pattern of their
 * inputs in the ledgers.
 */
export class PipeliningThrottle {
  readonly #now: () => number
  readonly #pipelined: TimeShare
  /** The newest sender and their ledger, and the last ledger with an input of any other user. */
  #newest: { user: PublicKey | null; ledger: number } = { user: null, ledger: Number.NEGATIVE_INFINITY }
  #otherLedger = Number.NEGATIVE_INFINITY
  /** Users with exactly one input in a ledger and none unanswered before it, oldest first. */
  readonly #closedLoop = new Map<PublicKey, { ledger: number; atMs: number }>()
  #ledgers = 0
  /** The users with inputs in the last ledger. */
  #authors: ReadonlySet<PublicKey> = new Set()
  /** When `#authors` got their answers; null before that. */
  #answeredMs: number | null = null
  /** When a ledger last held pipelined inputs of this node. */
  #servedMs = Number.NEGATIVE_INFINITY
  /** When the last ledger began, if it has pipelined inputs. */
  #pipelinedSinceMs: number | null = null

  /** @param now a monotonic clock, in ms */
  constructor(now: () => number) {
    this.#now = now
    this.#pipelined = new TimeShare(PIPELINED_SHARE, PIPELINED_BURST_MS, now)
  }

  /** True if recent ledgers hold inputs of more than one user. */
  get hasSeveralSenders(): boolean {
    return this.#otherLedger > this.#ledgers - REMEMBERED_LEDGERS
  }

  /** True while an input of this user is in a ledger and its answer is still to come. */
  isUnanswered(user: PublicKey): boolean {
    return this.#answeredMs === null && this.#authors.has(user)
  }

  /** Notes that the last ledger's users got their answers before the next ledger closed. */
  usersAnswered(): void {
    this.#answeredMs ??= this.#now()
  }

  /**
   * Returns how long pipelined inputs still have to wait.
   *
   * @param isPipelining identifies this node's pipelining users, who do not wait for each other
   */
  waitMs(isPipelining: (user: PublicKey) => boolean): number {
    if (this.#closedLoop.size === 0) return 0
    const waitMs = Math.min(this.#pipelined.spend(0), this.#servedMs + PIPELINED_WAIT_MS - this.#now())
    return waitMs > 0 && this.hasClosedLoopUser(isPipelining) ? waitMs : 0
  }

  /** True if the ledgers so far show this user as closed-loop. */
  seemsClosedLoop(user: PublicKey): boolean {
    return this.#closedLoop.has(user)
  }

  /** True while a closed-loop user is active. */
  hasClosedLoopUser(isPipelining: (user: PublicKey) => boolean): boolean {
    for (const [user, last] of this.#closedLoop) if (this.#isActive(last) && !isPipelining(user)) return true
    return false
  }

  /**
   * @param authors the user of each input in the ledger
   * @param beganMs when the ledger was first proposed
   */
  ledgerClosed(authors: readonly PublicKey[], isPipelining: (user: PublicKey) => boolean, beganMs: number): void {
    const counts = new Map<PublicKey, number>()
    for (const user of authors) counts.set(user, (counts.get(user) ?? 0) + 1)
    this.#ledgers += 1
    let hasPipelined = false
    const followsAnswers = this.#answeredMs !== null && this.#answeredMs <= beganMs
    for (const [user, count] of counts) {
      if (user !== this.#newest.user) this.#otherLedger = this.#newest.ledger
      this.#newest = { user, ledger: this.#ledgers }
      this.#closedLoop.delete(user)
      if (isPipelining(user)) this.#servedMs = this.#now()
      if (count > 1 || isPipelining(user)) hasPipelined = true
      else if (followsAnswers || !this.#authors.has(user))
        this.#closedLoop.set(user, { ledger: this.#ledgers, atMs: this.#now() })
    }
    for (const [user, last] of this.#closedLoop) {
      if (this.#closedLoop.size <= CLOSED_LOOP_MAX && this.#isActive(last)) break
      this.#closedLoop.delete(user)
    }
    this.#authors = new Set(counts.keys())
    this.#answeredMs = null
    this.#pipelinedSinceMs = hasPipelined ? beganMs : null
  }

  #isActive({ ledger, atMs }: { ledger: number; atMs: number }): boolean {
    return ledger > this.#ledgers - CLOSED_LOOP_LEDGERS || atMs > this.#now() - CLOSED_LOOP_MS
  }

  /** Charges the last ledger's duration to the pipelined share, if its pipelined inputs may have delayed anybody. */
  ledgerExecuted(): void {
    if (this.#pipelinedSinceMs !== null && this.#closedLoop.size > 0)
      this.#pipelined.spend(this.#now() - this.#pipelinedSinceMs)
    this.#pipelinedSinceMs = null
  }
}
