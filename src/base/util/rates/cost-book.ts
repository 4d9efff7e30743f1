/**
 * Estimates how long a request will take, from the times that this node has measured. `LedgerTime` uses the estimates
 * to limit what a proposal takes, and `LoadShedder` to refuse what would wait too long. They are local to this node.
 *
 * Estimates are not kept per key, because anybody can generate keys. There are two levels:
 *
 * - Each address (IPv4, or IPv6 /64) has two accounts: "known" for the keys whose last requests were quick, and "new"
 *   for all others. A fresh key thus inherits the estimate of the other new keys at its address, and cannot spoil that
 *   of the known keys.
 * - Each account belongs to one of three pools: "slow" if its own estimate is high, and otherwise "known" or "new". The
 *   node samples times every 50 ms, so the figure of one quick account is mostly noise, and a new address has none. The
 *   mean of the pool stands in for both.
 *
 * For example, requests of 200 ms come from ever new addresses. No account has an estimate when its request arrives,
 * but the pool "new" expects 200 ms.
 */

import type { PublicKey } from '../../model/index.ts'
import { BoundedMap } from '../collections/index.ts'
import { addressGroupOf } from './address.ts'

export const COST_LIMITS = {
  /** A proposal takes requests of one account for about this much time, and always its first input. */
  shareMs: 500,
  /** Requests that take longer than this on average are slow. */
  quickMs: 100,
  /** After an account has cost the network a discarded execution, its estimate does not fall for this many times as long. */
  holdFactor: 10,
  holdMsMax: 600_000,
  users: 65_536,
  accounts: 4096
}

/** A sustained time is taken from so many of the last executions. */
const SUSTAINED_EXECUTIONS = { least: 3, most: 8 }
const NEGLIGIBLE_MS = 0.01

export type Pool = 'known' | 'new' | 'slow'

/** The time of one request, and the pool whose capacity it uses. */
export interface Cost {
  pool: Pool
  ms: number
}

/** What the requests of one user took in one execution. */
export interface Spent {
  requests: number
  ms: number
  /** The execution was discarded because of them. */
  isLost?: boolean
}

interface Caller {
  origin: string
  /** Its last requests were quick. */
  isKnown: boolean
  /** What each of its last requests took. */
  lastMs: number
}

/** The time per request of one account or pool. */
class Estimate {
  /** It rises immediately, and falls by at most three quarters with each execution. */
  ms = 0
  /** Unlike `ms`, this ignores a single slow request among quick ones. */
  sustainedMs = 0
  #recent: Spent[] = []
  #heldUntilMs = 0

  record({ requests, ms, isLost }: Spent, nowMs: number): void {
    const floorMs = nowMs < this.#heldUntilMs ? this.ms : this.ms / 4
    this.ms = Math.max(ms / requests, floorMs)
    if (this.ms < NEGLIGIBLE_MS) this.ms = 0
    this.#recent = [...this.#recent, { requests, ms }].slice(-SUSTAINED_EXECUTIONS.most)
    if (this.#recent.length >= SUSTAINED_EXECUTIONS.least) this.sustainedMs = sustainedMsOf(this.#recent)
    if (!isLost) return
    const untilMs = Math.max(nowMs, this.#heldUntilMs) + COST_LIMITS.holdFactor * ms
    this.#heldUntilMs = Math.min(untilMs, nowMs + COST_LIMITS.holdMsMax)
  }
}

export class CostBook {
  readonly #callers = new BoundedMap<PublicKey, Caller>(COST_LIMITS.users)
  /** Accounts whose requests cost next to nothing are left out. */
  readonly #accounts = new BoundedMap<string, Estimate>(COST_LIMITS.accounts)
  readonly #pools = { known: new Estimate(), new: new Estimate(), slow: new Estimate() }
  readonly #now: () => number

  /** @param now a monotonic clock, in ms */
  constructor(now: () => number = () => performance.now()) {
    this.#now = now
  }

  /** True if no request is expected to take measurable time. */
  get isEmpty(): boolean {
    return this.#accounts.size === 0 && this.#pools.known.ms === 0 && this.#pools.new.ms === 0
  }

  arrived(user: PublicKey, address: string): void {
    const origin = addressGroupOf(address)
    this.#callers.touch(user, () => ({ origin, isKnown: false, lastMs: 0 })).origin = origin
  }

  /** True if this user has sent through this node. */
  has(user: PublicKey): boolean {
    return this.#callers.get(user) !== undefined
  }

  originOf(user: PublicKey): string | undefined {
    return this.#callers.get(user)?.origin
  }

  accountOf(user: PublicKey): string {
    const caller = this.#callers.get(user)
    return `${caller?.origin} ${caller?.isKnown ? 'known' : 'new'}`
  }

  /** The time of one request by the record of this user's account alone, in ms. */
  estimate(user: PublicKey): number {
    return this.#estimateOf(user)?.ms ?? 0
  }

  /** The time of one request in this key's last execution. A key can shed it, so it is good only for advice. */
  lastMsOf(user: PublicKey): number {
    return this.#callers.get(user)?.lastMs ?? 0
  }

  /** What this user's next request is expected to cost. It follows every measurement, so it errs on the high side. */
  expected(user: PublicKey): Cost {
    return this.#costOf(user, ({ ms }) => ms)
  }

  /** What this user's requests have cost for some time. It errs on the low side, so it may be a reason to refuse. */
  sustained(user: PublicKey): Cost {
    return this.#costOf(user, ({ sustainedMs }) => sustainedMs)
  }

  /** Records the measured times of one execution, and ignores the users of other nodes. */
  record(execution: Iterable<readonly [PublicKey, Spent]>): void {
    const accounts = new Map<string, Spent>()
    const pools = new Map<Pool, Spent>()
    for (const [user, spent] of execution) {
      const caller = this.#callers.get(user)
      if (caller === undefined) continue
      // One request that hangs says nothing about those from other addresses.
      if (!spent.isLost) addTo(pools, this.expected(user).pool, spent)
      const before = this.accountOf(user)
      addTo(accounts, before, spent)
      caller.lastMs = spent.ms / spent.requests
      caller.isKnown = !spent.isLost && spent.ms <= COST_LIMITS.quickMs * spent.requests
      // A slow key is demoted to the account of new keys, so that account's estimate must rise too.
      if (!caller.isKnown && this.accountOf(user) !== before) addTo(accounts, this.accountOf(user), spent)
    }
    const nowMs = this.#now()
    for (const [pool, spent] of pools) this.#pools[pool].record(spent, nowMs)
    for (const [account, spent] of accounts) {
      const estimate = this.#accounts.get(account) ?? new Estimate()
      estimate.record(spent, nowMs)
      if (estimate.ms === 0) this.#accounts.delete(account)
      else this.#accounts.set(account, estimate)
    }
  }

  #estimateOf(user: PublicKey): Estimate | undefined {
    return this.#accounts.size === 0 ? undefined : this.#accounts.get(this.accountOf(user))
  }

  #costOf(user: PublicKey, msOf: (estimate: Estimate) => number): Cost {
    const own = this.#estimateOf(user)
    if (own !== undefined && msOf(own) > COST_LIMITS.quickMs) return { pool: 'slow', ms: msOf(own) }
    const pool = this.#callers.get(user)?.isKnown ? 'known' : 'new'
    return { pool, ms: msOf(this.#pools[pool]) }
  }
}

/**
 * The higher of two times per request. The lowest of the last few executions notices soon that all requests have become
 * slow. The mean without the slowest execution notices a mix of slow and quick requests.
 */
function sustainedMsOf(executions: readonly Spent[]): number {
  const msOf = ({ ms, requests }: Spent): number => ms / requests
  const lowestMs = Math.min(...executions.slice(-SUSTAINED_EXECUTIONS.least).map(msOf))
  const kept = [...executions].sort((a, b) => msOf(a) - msOf(b)).slice(0, -1)
  const meanMs = kept.reduce((sum, { ms }) => sum + ms, 0) / kept.reduce((sum, { requests }) => sum + requests, 0)
  return Math.max(lowestMs, meanMs)
}

function addTo<Key>(totals: Map<Key, Spent>, key: Key, { requests, ms, isLost = false }: Spent): void {
  const total = totals.get(key) ?? { requests: 0, ms: 0 }
  totals.set(key, { requests: total.requests + requests, ms: total.ms + ms, isLost: total.isLost || isLost })
}
