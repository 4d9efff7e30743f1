import type { ConsensusConfig, ExecutionResult, PublicKey } from '../base/model/index.ts'
import { certaintyNeeded } from './certainty.ts'
import { resultKeyOf } from './close-ledger.ts'

/** Whether the result of the last execution is certain before the next ledger, or can still become so. */
export type Outlook = 'certain' | 'open' | 'hopeless'

/**
 * Counts the results of the last execution that validators have stated, in attestations or proposals. Once enough of
 * them are equal, the result is certain, and users can be answered before the next ledger closes (see certainty.ts).
 */
export class ResultTally {
  readonly #needed: number
  readonly #counted = new Set<PublicKey>()
  readonly #counts = new Map<string, number>()
  #most = 0

  constructor(config: ConsensusConfig) {
    this.#needed = certaintyNeeded(config)
  }

  /** Only a validator's first result counts. @returns true when this result has just become certain */
  add(validator: PublicKey, result: ExecutionResult): boolean {
    if (this.#counted.has(validator)) return false
    this.#counted.add(validator)
    const key = resultKeyOf(result)
    const count = (this.#counts.get(key) ?? 0) + 1
    this.#counts.set(key, count)
    this.#most = Math.max(this.#most, count)
    return count === this.#needed
  }

  /** The validators that have stated a result. */
  get counted(): ReadonlySet<PublicKey> {
    return this.#counted
  }

  /** @param expected the validators that are worth a wait */
  outlook(expected: Iterable<PublicKey>): Outlook {
    if (this.#most >= this.#needed) return 'certain'
    let reachable = this.#most
    for (const validator of expected) if (!this.#counted.has(validator)) reachable++
    return reachable >= this.#needed ? 'open' : 'hopeless'
  }
}
