/**
 * Decides which validator `Forwarder` tries first. It sticks to a favourite that has accepted a forward, and demotes
 * two kinds of validators: a silent one did not answer, and an idle one accepted a forward that then reached no ledger.
 */

import type { PublicKey } from '../../../base/model/index.ts'

/** A validator that timed out comes last for this long. */
const SHUNNED_MS = 10_000
/** A validator that accepted a forward stays first for this long, unless it refuses one or stops answering. */
const FAVOURITE_MS = 60_000
/** Overloaded validators refuse in turn, and each change of the favourite is logged. */
const FAVOURITE_MIN_MS = 2000
/**
 * An idle validator is demoted for this many ledgers. Detection takes ledgers, so counting in ledgers leaves time to
 * detect all idle validators at any ledger rate.
 */
const IDLE_LEDGERS = 1024

/**
 * Ranks validators for forwarding. The favourite comes first, so consecutive forwards go to the same validator. Idle
 * validators come late, in the order of their detection. Validators that timed out come last.
 */
export class ValidatorChoice {
  readonly #validators: () => PublicKey[]
  readonly #now: () => number
  readonly #silent = new Map<PublicKey, number>()
  /** Idle validators, each with the seq at which its demotion ends. */
  readonly #idle = new Map<PublicKey, number>()
  #favourite: { key: PublicKey; untilMs: number } | null = null
  /** The previous favourite, which takes over if the current one turns out idle. */
  #former: PublicKey | null = null

  /** @param validators best first */
  constructor(validators: () => PublicKey[], now: () => number = () => performance.now()) {
    this.#validators = validators
    this.#now = now
  }

  /** @param seq the last ledger */
  ordered(seq: number): PublicKey[] {
    const nowMs = this.#now()
    for (const [key, untilMs] of this.#silent) if (untilMs <= nowMs) this.#silent.delete(key)
    for (const [key, untilSeq] of this.#idle) if (untilSeq <= seq) this.#idle.delete(key)
    const favourite = this.#favourite !== null && this.#favourite.untilMs > nowMs ? this.#favourite.key : null
    const rank = (key: PublicKey): number =>
      this.#silent.has(key) ? Number.MAX_SAFE_INTEGER : (this.#idle.get(key) ?? (key === favourite ? -1 : 0))
    return [...this.#validators()].sort((a, b) => rank(a) - rank(b))
  }

  /** Returns true if the favourite changed. */
  noteTaken(key: PublicKey): boolean {
    this.#silent.delete(key)
    const nowMs = this.#now()
    const last = this.#favourite
    if (last !== null && last.untilMs > nowMs && this.#validators().includes(last.key)) return false
    if (last !== null && last.key !== key) this.#former = last.key
    this.#favourite = { key, untilMs: nowMs + FAVOURITE_MS }
    return last?.key !== key
  }

  /** Demotes a validator whose forward reached no ledger up to `seq`. Returns false if it was demoted already. */
  noteIdle(key: PublicKey, seq: number): boolean {
    const isNew = !this.#idle.has(key)
    this.#idle.set(key, seq + IDLE_LEDGERS)
    if (this.#former === key) this.#former = null
    if (this.#favourite?.key === key) {
      this.#favourite = this.#former === null ? null : { key: this.#former, untilMs: this.#now() + FAVOURITE_MS }
    }
    return isNew
  }

  /** A validator that ledgers leave out refuses every forward, and asking it first would cost each a round trip. */
  noteRefused(key: PublicKey): void {
    if (this.#favourite?.key !== key) return
    const sinceMs = this.#favourite.untilMs - FAVOURITE_MS
    if (this.#now() - sinceMs >= FAVOURITE_MIN_MS) this.#favourite.untilMs = 0
  }

  noteSilent(key: PublicKey): void {
    this.#silent.set(key, this.#now() + SHUNNED_MS)
    if (this.#favourite?.key === key) this.#favourite = null
  }
}
