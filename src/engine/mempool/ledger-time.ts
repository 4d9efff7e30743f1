/**
 * Decides how much work this node may bring into one ledger. Work is time: the contract's for each request
 * (`CostBook`), and the node's own for each input (`OwnTime`).
 *
 * All requests of a ledger are answered together, and one that fails discards the work of the others. So a backlog must
 * wait at the nodes, and pass through ledgers of about two seconds, or more where consensus itself is slow. The nodes
 * do not negotiate this. Each takes what the others have left of the last ledger, and at least an equal part. See
 * "Load" in protocols/retries.md.
 *
 * For example, with four validators, a node that alone has users proposes 2 s of requests. If all are busy, each
 * proposes 0.5 s.
 */
import { REQUEST_BATCH } from '../../base/codec/request-batch.ts'
import type { ConsensusConfig, PublicKey } from '../../base/model/index.ts'
import { COST_LIMITS, type CostBook, type Spent } from '../../base/util/rates/cost-book.ts'
import { type Clocks, OwnTime } from './own-time.ts'

/** The time that the requests of a ledger should take under load, if consensus is quick, and at most. */
const LEDGER_MS = { usual: 2000, most: 4000 }
/** Requests should take this many times as long as all else in a ledger, so that nine tenths of the time are theirs. */
const WORK_FACTOR = 9
/** The lowest of so many measurements counts, so that a single stall changes nothing. */
const OVERHEAD_SAMPLES = 3
/** The longest wait in the queue that a node accepts. Answers are quick again this soon after an overload. */
const WAIT_MS = 5000

/** No key is empty, so the cost book has no record of this one. */
const NEW_USER = ''
/** The requests of all pools are counted together, under this name. */
const ALL = 'all'

/** Says whether an input with this many requests still fits, and counts it if it does. */
export type TimeFilter = (user: PublicKey, requests: number) => boolean

export class LedgerTime {
  readonly #costs: CostBook
  readonly #now: () => number
  readonly #own: OwnTime
  #network = { validators: 1, execTimeoutMs: Number.POSITIVE_INFINITY, minRoundtimeMs: 0 }
  /** What the users of other nodes took in the last execution. */
  #others: Spent = { requests: 0, ms: 0 }
  /** Their inputs in the last ledger that had any inputs. */
  #othersInputs = 0
  /** The fraction of the last execution's requests that came from this node's users. */
  #ownFraction = 0
  #requestsPerLedger = (): number => Number.POSITIVE_INFINITY
  /** What recent ledgers have taken beside their work: consensus, the start of the program, and the commit. */
  #overheadsMs: number[] = Array(OVERHEAD_SAMPLES).fill(0)
  /** When the last execution ended, unless it failed or had no requests. */
  #executedMs: number | null = null
  /** An input has had to wait since then. The next ledger thus follows without a pause, and shows the overhead. */
  #hasBacklog = false

  constructor(costs: CostBook, clocks: Clocks) {
    this.#costs = costs
    this.#now = clocks.now
    this.#own = new OwnTime(clocks)
  }

  configure({
    unl,
    execTimeoutMs,
    minRoundtimeMs
  }: Pick<ConsensusConfig, 'unl' | 'execTimeoutMs' | 'minRoundtimeMs'>): void {
    this.#network = { validators: unl.length, execTimeoutMs, minRoundtimeMs }
  }

  /** An adapter refuses what exceeds its option `requests`, so the rest must wait here for a later ledger. */
  limitRequests(perLedger: () => number): void {
    this.#requestsPerLedger = perLedger
  }

  /** How much work of one pool may wait at this node. */
  get queueMs(): number {
    return Math.max(WAIT_MS, 1.5 * this.#ledgerMs) * this.#share
  }

  /** The node's own time for an input whose requests each take the contract `requestMs`. */
  ownMsBeside(requestMs: number): number {
    return this.#own.beside(requestMs)
  }

  /** @param ownInputs how many of the ledger's inputs came from this node's users */
  ledgerClosed(inputs: number, ownInputs: number): void {
    this.#own.ledgerClosed(inputs)
    if (inputs > 0) this.#othersInputs = inputs - ownInputs
  }

  /** Takes the times of each execution. They are empty unless it has succeeded. */
  executed(spent: ReadonlyMap<PublicKey, Spent>): void {
    const beganMs = this.#hasBacklog ? this.#executedMs : null
    this.#hasBacklog = false
    this.#executedMs = spent.size === 0 ? null : this.#now()
    if (this.#executedMs === null) return
    let totalMs = 0
    let totalRequests = 0
    let ownRequests = 0
    let othersMs = 0
    for (const [user, { ms, requests }] of spent) {
      totalMs += ms
      totalRequests += requests
      if (this.#costs.has(user)) ownRequests += requests
      else othersMs += ms
    }
    this.#others = { requests: totalRequests - ownRequests, ms: othersMs }
    this.#ownFraction = ownRequests / Math.max(1, totalRequests)
    const workMs = totalMs + this.#own.lastMs
    if (beganMs !== null) this.#overheadsMs = [...this.#overheadsMs.slice(1), this.#executedMs - beganMs - workMs]
    this.#own.executed(totalMs)
    this.#costs.record(spent)
  }

  /** A pause for a validator that catches up is no overhead. Longer ledgers would only lengthen the pauses. */
  paused(ms: number): void {
    if (this.#executedMs !== null) this.#executedMs += ms
  }

  /** How many requests this user should sign together. A batch is never split, so a larger one would exceed the share. */
  fits(user: PublicKey = NEW_USER): number {
    // The pool may know nothing of these requests: the key has just moved there, or their execution was discarded.
    const ms = Math.max(this.#costs.expected(user).ms, this.#costs.lastMsOf(user))
    const fits = Math.floor(Math.min(this.#accountMs, this.#proposalMs, this.#executionMs) / ms)
    return Math.max(1, Math.min(fits, this.#requestRoom.any, REQUEST_BATCH.messages))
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
    const room = this.#requestRoom
    if (this.#costs.isEmpty && this.#own.isNegligible && room.any === Number.POSITIVE_INFINITY) return () => true
    const counts = new Tally(room.any)
    let singlesLeft = room.singles
    const accounts = new Tally(Math.max(this.#accountMs, this.#pauseMsOf(waiting)))
    const pools = new Tally(this.#proposalMs)
    const executions = new Tally(this.#executionMs)
    const take = (user: PublicKey, requests: number, isForced = false): boolean => {
      const account = this.#costs.accountOf(user)
      const { pool, ms } = this.#costs.expected(user)
      const ownMs = this.#own.beside(ms)
      const accountMs = requests * this.#costs.estimate(user) + ownMs
      const isSingle = requests === 1 && singlesLeft > 0
      const hasRoom = pools.hasRoom(pool) && executions.hasRoom(pool)
      const fits = () => accounts.fits(account, accountMs) && hasRoom && (isSingle || counts.fits(ALL, requests))
      if (!isForced && !fits()) {
        this.#hasBacklog = true
        return false
      }
      accounts.add(account, accountMs)
      pools.add(pool, requests * ms + ownMs)
      executions.add(pool, requests * ms)
      if (isSingle) singlesLeft--
      else counts.add(ALL, requests)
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

  /** The fraction of the network's time that this node's users can count on. */
  get #share(): number {
    const { requests, ms } = this.#others
    const othersMs = ms + this.#othersInputs * this.#own.beside(ms / Math.max(1, requests))
    return Math.max(1 / this.#network.validators, 1 - othersMs / this.#ledgerMs)
  }

  /**
   * This node's part of an adapter's limit. `#share` will not do: busy nodes may all claim what was left free, and
   * exceeding this limit fails requests. A third is kept for single requests, so that large batches cannot crowd them out.
   */
  get #requestRoom(): { any: number; singles: number } {
    const most = Math.floor(this.#requestsPerLedger() * Math.max(1 / this.#network.validators, this.#ownFraction))
    return { any: Math.ceil((2 * most) / 3), singles: Math.floor(most / 3) }
  }

  get #accountMs(): number {
    return COST_LIMITS.shareMs * (this.#ledgerMs / LEDGER_MS.usual)
  }

  get #proposalMs(): number {
    return this.#ledgerMs * this.#share
  }

  /**
   * Even if all validators begin to propose at the same moment, one pool fills only half of an execution's limit. The
   * node's own time is no part of an execution, and must not count here.
   */
  get #executionMs(): number {
    const { execTimeoutMs, validators } = this.#network
    return execTimeoutMs / (2 * validators)
  }
}

/** Sums times or counts by name, each up to the same limit. */
class Tally {
  readonly #limit: number
  readonly #used = new Map<string, number>()
  readonly #closed = new Set<string>()

  constructor(limit: number) {
    this.#limit = limit
  }

  hasRoom(name: string): boolean {
    return (this.#used.get(name) ?? 0) < this.#limit
  }

  /**
   * Once an amount has not fitted, no later one does. At an observer, a stream of small inputs would otherwise always
   * have one forward open, and a large batch would never get its turn.
   */
  fits(name: string, amount: number): boolean {
    const used = this.#used.get(name)
    if (amount === 0 || used === undefined) return true
    if (used + amount > this.#limit) this.#closed.add(name)
    return !this.#closed.has(name)
  }

  add(name: string, amount: number): void {
    if (amount > 0) this.#used.set(name, (this.#used.get(name) ?? 0) + amount)
  }
}
