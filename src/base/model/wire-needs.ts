import type { Attestation, Input, Proposal } from './index.ts'
import { rulesOf } from './inputs/index.ts'
import { WIRE } from './wire.ts'

/**
 * The oldest wire version whose releases can read a proposal or attestation. One that needs more than the version in
 * force must not count, since older validators could not vote for its ledger. They would also blame whoever relays it.
 */
export function wireNeededBy({ inputs = [], ...rest }: Pick<Attestation, 'result'> & Partial<Proposal>): number {
  const ofInputs = inputs.reduce<number>((most, input) => Math.max(most, wireOfInput(input)), WIRE.oldest)
  return Math.max(ofInputs, wireBesideInputs(rest))
}

export function wireOfInput(input: Input): number {
  return WIRE[rulesOf(input).featureOf(input)]
}

function wireBesideInputs({
  result,
  slow,
  salt,
  approvals = []
}: Pick<Attestation, 'result'> & Partial<Proposal>): number {
  if (salt !== undefined) return WIRE.secrets
  if (approvals.some((approval) => approval.kind === 'set' && approval.name === 'strictAnswers'))
    return WIRE.strictAnswers
  if (result.config?.strictAnswers !== undefined) return WIRE.strictAnswers
  if (result.report !== undefined) return WIRE.retries
  if (result.config?.fallback !== undefined) return WIRE.trials
  if (slow !== undefined) return WIRE.slowValidators
  if (result.config?.recoveredAt !== undefined) return WIRE.recovery
  return result.config !== undefined ? WIRE.signedInputs : WIRE.oldest
}
