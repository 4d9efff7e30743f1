/**
 * Keeps users with slow requests from filling ledgers and delaying everybody else. The node records how long each
 * user's requests took to execute, and `PendingInputs` uses the estimates to limit what a proposal takes.
 *
 * Estimates are kept per account, not per key, because anybody can generate keys. Each address (IPv4, or IPv6 /64) has
 * two accounts: "known" for the keys whose last requests were quick, and "new" for all others. A fresh key thus
 * inherits the estimate of the other new keys at its address, and cannot spoil that of the known keys.
 */
import { BoundedMap } from '../base/collections/index.js'
import { addressGroupOf } from '../base/rates/address.js'
import type { PublicKey } from '../model/index.js'

export const COST_LIMITS = {
  /** A proposal takes requests of one account for about this much time, and always its first input. */
  shareMs: 500,
  /** A key whose requests take longer than this on average moves back to the account of new keys. */
  quickMs: 100,
  users: 65_536,
  accounts: 4096
}

interface Caller {
  origin: string
  /** Its last requests were quick. */
  isKnown: boolean
}

/** Estimates the execution time of a user's requests. The estimates are local to this node. */
export class CostBook {
  readonly #callers = new BoundedMap<PublicKey, Caller>(COST_LIMITS.users)
  /** The expected time of one request. Accounts whose requests cost next to nothing are left out. */
  readonly #estimates = new BoundedMap<string, number>(COST_LIMITS.accounts)

  arrived(user: PublicKey, address: string): void {
    const origin = addressGroupOf(address)
    this.#callers.touch(user, () => ({ origin, isKnown: false })).origin = origin
  }

  /** The time that one request of this user is expected to take, in ms. */
  estimate(user: PublicKey): number {
    return this.#estimates.size === 0 ? 0 : (this.#estimates.get(this.#accountOf(user)) ?? 0)
  }

  /**
   * Records the measured times of one execution, and ignores the users of other nodes. An estimate rises immediately,
   * and falls by at most three quarters with each call.
   */
  record(turn: Iterable<[user: PublicKey, spent: { requests: number; ms: number }]>): void {
    const totals = new Map<string, { requests: number; ms: number }>()
    for (const [user, { requests, ms }] of turn) {
      const caller = this.#callers.get(user)
      if (caller === undefined) continue
      const isQuick = ms <= COST_LIMITS.quickMs * requests
      const before = this.#accountOf(user)
      caller.isKnown = isQuick
      // A slow key is demoted to the account of new keys, so that account's estimate must rise too.
      for (const account of isQuick ? [before] : new Set([before, this.#accountOf(user)])) {
        const total = totals.get(account) ?? { requests: 0, ms: 0 }
        totals.set(account, { requests: total.requests + requests, ms: total.ms + ms })
      }
    }
    for (const [account, { requests, ms }] of totals) {
      const estimate = Math.max(ms / requests, (this.#estimates.get(account) ?? 0) / 4)
      if (estimate < 0.01) this.#estimates.delete(account)
      else this.#estimates.set(account, estimate)
    }
  }

  /** Returns a filter for one proposal. It passes each account's first input, and further ones within its share. */
  createFilter(): (user: PublicKey, requests: number) => boolean {
    const usedMs = new Map<string, number>()
    return (user, requests) => {
      const ms = requests * this.estimate(user)
      if (ms === 0) return true
      const account = this.#accountOf(user)
      const before = usedMs.get(account)
      if (before !== undefined && before + ms > COST_LIMITS.shareMs) return false
      usedMs.set(account, (before ?? 0) + ms)
      return true
    }
  }

  #accountOf(user: PublicKey): string {
    const caller = this.#callers.get(user)
    return `${caller?.origin} ${caller?.isKnown ? 'known' : 'new'}`
  }
}
