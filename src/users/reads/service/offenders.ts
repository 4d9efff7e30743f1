/**
 * Remembers whose reads crash or hang, so that the queue can keep them away from the programs that serve everybody else.
 * Each such read ends a resident program, and the next read there waits for a new start.
 *
 * Anybody can generate keys, so the record is kept for each address (IPv4, or IPv6 /64). Each failure adds to the
 * address's debt, which is a time that runs down. While the debt is above the allowance, the address's keys are
 * suspects. One accident stays within the allowance, unless it has taken long.
 *
 * A key that has read successfully before is "proven", and is no suspect. Honest users who share an offender's address
 * thus go on. An offender could prove many keys in advance, so the failures of proven keys make a second debt, which
 * counts against all keys of the address.
 */

import type { PublicKey } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { addressGroupOf } from '../../../base/util/rates/address.ts'

export const OFFENDER_LIMITS = {
  /** The debt that is tolerated, which is also the least that a failure adds. */
  allowanceMs: 5000,
  /** A failure adds this many times the time that it has taken. */
  debtFactor: 10,
  debtMsMax: 120_000,
  users: 65_536,
  addresses: 4096
}

interface Caller {
  origin: string
  isProven: boolean
}

/** When each of an address's two debts has run down. */
interface Debts {
  ofAll: number
  ofProven: number
}

export class Offenders {
  readonly #callers = new BoundedMap<PublicKey, Caller>(OFFENDER_LIMITS.users)
  readonly #debts = new BoundedMap<string, Debts>(OFFENDER_LIMITS.addresses)
  /** When the last debt of any address has run down. */
  #latestMs = 0

  arrived(user: PublicKey, address: string): void {
    const origin = addressGroupOf(address)
    this.#callers.touch(user, () => ({ origin, isProven: false })).origin = origin
  }

  get hasSuspects(): boolean {
    return this.#latestMs - performance.now() > OFFENDER_LIMITS.allowanceMs
  }

  /** The debt beyond the allowance that counts against this user, in ms. It is above 0 only for a suspect. */
  debtOf(user: PublicKey): number {
    const caller = this.#callers.get(user)
    const debts = caller && this.#debts.get(caller.origin)
    if (caller === undefined || debts === undefined) return 0
    const untilMs = caller.isProven ? debts.ofProven : debts.ofAll
    return Math.max(0, untilMs - performance.now() - OFFENDER_LIMITS.allowanceMs)
  }

  /** The address of a key that is not proven, or null. */
  originIfUnproven(user: PublicKey): string | null {
    const caller = this.#callers.get(user)
    return caller?.isProven === false ? caller.origin : null
  }

  succeeded(user: PublicKey): void {
    const caller = this.#callers.get(user)
    // An offender must not get fresh proven keys.
    if (caller?.isProven === false && this.debtOf(user) === 0) caller.isProven = true
  }

  failed(user: PublicKey, tookMs: number): void {
    const caller = this.#callers.get(user)
    if (caller === undefined) return
    const { allowanceMs, debtFactor, debtMsMax } = OFFENDER_LIMITS
    const nowMs = performance.now()
    const raise = (untilMs: number): number =>
      Math.min(Math.max(untilMs, nowMs) + Math.max(allowanceMs, debtFactor * tookMs), nowMs + debtMsMax)
    const debts = this.#debts.touch(caller.origin, () => ({ ofAll: 0, ofProven: 0 }))
    debts.ofAll = raise(debts.ofAll)
    // However long it took, a single failure of a proven key must not cost the others their standing.
    if (caller.isProven) debts.ofProven = debts.ofProven > nowMs ? raise(debts.ofProven) : nowMs + allowanceMs
    caller.isProven = false
    this.#latestMs = Math.max(this.#latestMs, debts.ofAll)
  }
}
