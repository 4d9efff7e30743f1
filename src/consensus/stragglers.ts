import type { PublicKey } from './types.js'

/** The number of ledgers between two waits for a straggler. It doubles after each fruitless wait. */
const GAP_FIRST = 2
const GAP_MAX = 64

/**
 * A straggler votes but does not propose, because it lags in execution, for example after a restart. If the network
 * executes equally fast, the straggler catches up only when the others wait for it.
 *
 * A wait does not help a validator that is still copying its state, so the waits back off. All validators wait in the
 * same ledgers, whose numbers are multiples of the gap.
 */
export class Stragglers {
  readonly #gaps = new Map<PublicKey, number>()

  /**
   * @param seq the ledger that begins
   * @param heard validators whose proposals have come for the last one
   * @param voted validators whose votes have come meanwhile
   * @returns those to wait for in `seq`, beside `heard`
   */
  choose(seq: number, heard: ReadonlySet<PublicKey>, voted: ReadonlySet<PublicKey>): PublicKey[] {
    for (const validator of heard) this.#gaps.delete(validator)
    return [...voted].filter((validator) => {
      if (heard.has(validator)) return false
      const gap = this.#gaps.get(validator) ?? GAP_FIRST
      if (seq % gap !== 0) return false
      this.#gaps.set(validator, Math.min(2 * gap, GAP_MAX))
      return true
    })
  }

  /** Forgets the validators that have left the UNL. */
  keepOnly(members: ReadonlySet<PublicKey>): void {
    for (const validator of this.#gaps.keys()) if (!members.has(validator)) this.#gaps.delete(validator)
  }
}
