/**
 * Decides how much execution time this node may bring into one ledger.
 *
 * All requests of a ledger are answered together, and one that fails discards the work of the others. So a backlog must
 * wait at the nodes, and pass through ledgers of about two seconds, or more where consensus itself is slow. The nodes
 * do not negotiate this. Each takes what the others have left of the last ledger, and at least an equal part. See
 * "Load" in protocols/retries.md.
 *
 * For example, with four validators, a node that alone has users proposes 2 s of requests. If all are busy, each
 * proposes 0.5 s.
 */
import { REQUEST_BATCH } from '../codec/request-batch.js'
import type { ConsensusConfig, PublicKey } from '../model/index.js'
import { COST_LIMITS, type CostBook, type Spent } from './cost-book.js'

/** The time that the requests of a ledger should take under load, if consensus is quick, and at most. */
const LEDGER_MS = { usual: 2000, most: 8000 }
/** Requests should take this many times as long as all else in a ledger, so that nine tenths of the time are theirs. */
const WORK_FACTOR = 9
/** The lowest of so many measurements counts, so that a single stall changes nothing. */
const OVERHEAD_SAMPLES = 3
/** The longest wait in the queue that a node accepts. Answers are quick again this soon after an overload. */
const WAIT_MS = 7000

/** No key is empty, so the cost book has no record of this one. */
const NEW_USER = ''

/** Says whether an input with this many requests still fits, and counts it if it does. */
export type TimeFilter = (user: PublicKey, requests: number) => boolean

export class LedgerTime {
  readonly #costs: CostBook
  readonly #now: () => number
  #network = { validators: 1, execTimeoutMs: Number.POSITIVE_INFINITY, minRoundtimeMs: 0 }
  /** What the users of other nodes took in the last execution. */
  #othersMs = 0
  /** What recent ledgers have taken beside their requests: consensus, the start of the program, and the commit. */
  #overheadsMs: number[] = Array(OVERHEAD_SAMPLES).fill(0)
  /** When the last execution ended, unless it failed or had no requests. */
  #executedMs: number | null = null
  /** An input has had to wait since then. The next ledger thus follows without a pause, and shows the overhead. */
  #hasBacklog = false

  /** @param now a monotonic clock, in ms */
  constructor(costs: CostBook, now: () => number) {
    this.#costs = costs
    this.#now = now
  }

  configure({
    unl,
    execTimeoutMs,
    minRoundtimeMs
  }: Pick<ConsensusConfig, 'unl' | 'execTimeoutMs' | 'minRoundtimeMs'>): void {
    this.#network = { validators: unl.length, execTimeoutMs, minRoundtimeMs }
  }

  /** How much work of one pool may wait at this node. */
  get queueMs(): number {
    return Math.max(WAIT_MS, 2 * this.#ledgerMs) * this.#share
  }

  /** Takes the times of each execution. They are empty unless it has succeeded. */
  executed(spent: ReadonlyMap<PublicKey, Spent>): void {
    const beganMs = this.#hasBacklog ? this.#executedMs : null
    this.#hasBacklog = false
    this.#executedMs = spent.size === 0 ? null : this.#now()
    if (this.#executedMs === null) return
    let totalMs = 0
    this.#othersMs = 0
    for (const [user, { ms }] of spent) {
      totalMs += ms
      if (!this.#costs.has(user)) this.#othersMs += ms
    }
    if (beganMs !== null) this.#overheadsMs = [...this.#overheadsMs.slice(1), this.#executedMs - beganMs - totalMs]
    this.#costs.record(spent)
  }

  /** How many requests this user should sign together. A batch is never split, so a larger one would exceed the share. */
  fits(user: PublicKey = NEW_USER): number {
    const fits = Math.floor(Math.min(this.#accountMs, this.#proposalMs) / this.#costs.expected(user).ms)
    return Math.max(1, Math.min(fits, REQUEST_BATCH.messages))
  }

  /**
   * Returns the filter for one proposal or forward. Each account may use its fair share, and each pool the time of a
   * proposal. An account's first input always fits, and a pool's last one may exceed its time. Pools do not compete,
   * so slow requests cannot crowd out quick ones.
   *
   * @param forwarded the inputs that are on their way to validators. They will share a ledger with the selected ones.
   * @param waiting the users who have inputs in the queue
   */
  createFilter(
    forwarded: Iterable<[user: PublicKey, requests: number]>,
    waiting: Iterable<PublicKey> = []
  ): TimeFilter {
    if (this.#costs.isEmpty) return () => true
    const accounts = new Tally(Math.max(this.#accountMs, this.#pauseMsOf(waiting)))
    const pools = new Tally(this.#proposalMs)
    const take = (user: PublicKey, requests: number, isForced = false): boolean => {
      const account = this.#costs.accountOf(user)
      const accountMs = requests * this.#costs.estimate(user)
      const { pool, ms } = this.#costs.expected(user)
      if (!isForced && !(accounts.fits(account, accountMs) && pools.hasRoom(pool))) {
        this.#hasBacklog = true
        return false
      }
      accounts.add(account, accountMs)
      pools.add(pool, requests * ms)
      return true
    }
    for (const [user, requests] of forwarded) take(user, requests, true)
    return (user, requests) => take(user, requests)
  }

  /** Each waiting account's part of `minroundtime`. That time passes anyway, so using it delays nobody. */
  #pauseMsOf(waiting: Iterable<PublicKey>): number {
    const { minRoundtimeMs } = this.#network
    if (minRoundtimeMs <= this.#accountMs) return 0
    const accounts = new Set(Array.from(waiting, (user) => this.#costs.accountOf(user)))
    return minRoundtimeMs / Math.max(1, accounts.size)
  }

  get #ledgerMs(): number {
    const efficientMs = Math.min(WORK_FACTOR * Math.min(...this.#overheadsMs), LEDGER_MS.most)
    return Math.max(LEDGER_MS.usual, efficientMs, this.#network.minRoundtimeMs)
  }

  /** The fraction of the network's execution time that this node's users can count on. */
  get #share(): number {
    return Math.max(1 / this.#network.validators, 1 - this.#othersMs / this.#ledgerMs)
  }

  get #accountMs(): number {
    return COST_LIMITS.shareMs * (this.#ledgerMs / LEDGER_MS.usual)
  }

  /** Even if all validators begin to propose at the same moment, one pool fills only half of an execution's limit. */
  get #proposalMs(): number {
    const { execTimeoutMs, validators } = this.#network
    return Math.min(this.#ledgerMs * this.#share, execTimeoutMs / (2 * validators))
  }
}

/** Sums times by name, each up to the same limit. */
class Tally {
  readonly #limitMs: number
  readonly #usedMs = new Map<string, number>()
  readonly #closed = new Set<string>()

  constructor(limitMs: number) {
    this.#limitMs = limitMs
  }

  hasRoom(name: string): boolean {
    return (this.#usedMs.get(name) ?? 0) < this.#limitMs
  }

  /**
   * Once an amount has not fitted, no later one does. At an observer, a stream of small inputs would otherwise always
   * have one forward open, and a large batch would never get its turn.
   */
  fits(name: string, ms: number): boolean {
    const usedMs = this.#usedMs.get(name)
    if (ms === 0 || usedMs === undefined) return true
    if (usedMs + ms > this.#limitMs) this.#closed.add(name)
    return !this.#closed.has(name)
  }

  add(name: string, ms: number): void {
    if (ms > 0) this.#usedMs.set(name, (this.#usedMs.get(name) ?? 0) + ms)
  }
}
