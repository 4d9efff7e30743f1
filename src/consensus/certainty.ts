/**
 * Normally users get the outputs of ledger N once ledger N + 1 has agreed on its result. They may get them earlier if
 * so many validators have stated the same result that every possible ledger N + 1 must agree on it. This file computes
 * that number. See protocols/consensus.md, "Early answers".
 */

import { numberOf, withNumber } from '../base/model/config-numbers.ts'
import type { ConsensusConfig } from '../base/model/index.ts'
import { WIRE, wireOf, YOUNG_LEDGERS } from '../base/model/wire.ts'
import { liveFaults, quorumOf, safeFaults, supportNeeded } from './quorum.ts'

/** The number of Byzantine validators that an early answer must tolerate. */
function toleratedFaults(config: ConsensusConfig, n: number, q: number): number {
  const isStrict = numberOf(config, 'strictAnswers') === 1 || q === n
  return isStrict ? safeFaults(n, q) : liveFaults(n, q)
}

/**
 * How many validators must state one result before every candidate for the next ledger agrees on it. The number may
 * exceed the size of the UNL.
 *
 * Byzantine validators among them may propose another result, and all unheard validators may be in the candidate.
 * A candidate of q proposals is the worst case: each further proposal adds one to the support, and at most one to the need.
 */
export function certaintyNeeded(config: ConsensusConfig): number {
  const n = config.unl.length
  const q = quorumOf(n, config.threshold)
  return supportNeeded(q, n, q) + toleratedFaults(config, n, q) + n - q
}

/**
 * The users of an older release's network were promised strict answers, so its update keeps them until a quorum decides otherwise.
 * A network that agrees on its first wire version in its first ledgers has no such past.
 *
 * @param seq the ledger that puts `next` in force
 */
export function keepStrictAnswers(inForce: ConsensusConfig, next: ConsensusConfig, seq: number): ConsensusConfig {
  const isUpdate = wireOf(inForce) < WIRE.strictAnswers && wireOf(next) >= WIRE.strictAnswers
  const isNew = inForce.wireVersion === undefined && seq <= YOUNG_LEDGERS
  return isUpdate && !isNew ? withNumber(next, 'strictAnswers', 1) : next
}
