import type { Attestation, Proposal } from './index.js'
import { WIRE } from './wire.js'

/**
 * The oldest wire version whose releases can read a proposal or attestation. One that needs more than the version in
 * force must not count, since older validators could not vote for its ledger. They would also blame whoever relays it.
 */
export function wireNeededBy({ result, slow, inputs }: Pick<Attestation, 'result'> & Partial<Proposal>): number {
  if (result.report !== undefined) return WIRE.retries
  if (result.config?.fallback !== undefined) return WIRE.trials
  if (inputs?.some(({ batch }) => batch?.claim !== undefined)) return WIRE.soleBatches
  if (slow !== undefined) return WIRE.slowValidators
  if (inputs?.some(({ batch }) => batch !== undefined)) return WIRE.requestBatches
  if (result.config?.recoveredAt !== undefined) return WIRE.recovery
  const isOfHotPocket = result.config !== undefined || inputs?.some(({ signed }) => signed !== undefined)
  return isOfHotPocket ? WIRE.signedInputs : WIRE.oldest
}
