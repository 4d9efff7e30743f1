/**
 * Chooses the proposals from which this validator builds the ledger that it prevotes for in round 0.
 *
 * Round 0 has no leader, so it succeeds only if a quorum chooses the same proposals independently. A slow validator's
 * proposal would reach some of them in time and not others. Each proposal therefore names the validators that its
 * author finds slow, and everybody leaves out a validator that more than n - q proposals name. Byzantine validators
 * alone cannot reach that number, and at most n - q validators are left out, so a quorum remains.
 *
 * For example, if the proposals of A and B both name D, then A, B, C and D all prevote for the ledger of A, B and C,
 * whether or not they hold D's proposal.
 *
 * A hearing is a periodic exception, for networks without approval lists: a ledger that waits for slow validators too,
 * because their approvals could complete the quorum for a change of the config. Without it, one Byzantine validator could
 * keep a stored network at its old wire version, which serves no users. A differing choice costs a round, never
 * safety. See protocols/consensus.md, "Slow validators".
 */

import type { Proposal, PublicKey } from '../base/model/index.ts'
import { WIRE } from '../base/model/wire.ts'
import { countApprovals } from './approvals.ts'
import type { RoundTimeouts } from './round-timeouts.ts'
import type { SlowValidatorDetector } from './slow-validator-detector.ts'

/** Hearings are held in the ledgers whose seq is a multiple of this. */
const HEARING_EVERY = 8

export interface Selection {
  proposals: Proposal[]
  /** The validators whose proposals are still worth a wait. */
  awaited: PublicKey[]
}

export interface SelectionOptions {
  seq: number
  unl: readonly PublicKey[]
  quorum: number
  wire: number
  slowValidators: Pick<SlowValidatorDetector, 'awaitsProposalOf' | 'isPresent' | 'deservesTick'>
  roundTimeouts: Pick<RoundTimeouts, 'isExecutionBound'>
}

/**
 * @param held at most one proposal of each validator
 * @param missing the validators that have not proposed
 */
export function selectProposals(held: Proposal[], missing: PublicKey[], options: SelectionOptions): Selection {
  const { unl, quorum, slowValidators, roundTimeouts } = options
  const leftOut = findLeftOut(held, unl, quorum)
  const chosen = held.filter(({ validator }) => !leftOut.has(validator))
  if (isHearing(chosen, options)) {
    return { proposals: held, awaited: missing.filter((validator) => slowValidators.isPresent(validator)) }
  }
  // Where executions take most of the time, a validator that lags in them catches up only if it gains a tick each ledger.
  const isAwaited = (validator: PublicKey): boolean =>
    (roundTimeouts.isExecutionBound && slowValidators.deservesTick(validator)) ||
    (!leftOut.has(validator) && slowValidators.awaitsProposalOf(validator))
  return { proposals: chosen.length >= quorum ? chosen : held, awaited: missing.filter(isAwaited) }
}

/**
 * A validator is left out if more proposals call it slow than liars could write. What a left-out validator says of
 * others does not count, because nobody waits to hear it.
 */
function findLeftOut(held: Proposal[], unl: readonly PublicKey[], quorum: number): Set<PublicKey> {
  const spare = unl.length - quorum
  const leftOut = new Set<PublicKey>()
  while (leftOut.size < spare) {
    const counts = new Map<PublicKey, number>()
    for (const { validator, slow = [] } of held) {
      if (!leftOut.has(validator)) for (const key of slow) counts.set(key, (counts.get(key) ?? 0) + 1)
    }
    const countOf = (key: PublicKey): number => counts.get(key) ?? 0
    const named = unl.filter((key) => !leftOut.has(key) && countOf(key) > spare)
    const [first] = named.sort((a, b) => countOf(b) - countOf(a))
    if (first === undefined) break
    leftOut.add(first)
  }
  return leftOut
}

/**
 * True if the other validators' proposals could complete a quorum for an approval, and it is their turn to be heard. Only a
 * network without approval lists needs this.
 */
function isHearing(chosen: Proposal[], { seq, unl, quorum, wire }: SelectionOptions): boolean {
  if (wire >= WIRE.approvalLists) return false
  // The second series meets each coordinator in turn. A liar could spoil every hearing in which it is the first.
  if (seq % HEARING_EVERY !== 0 && seq % (2 * unl.length + 1) !== 0) return false
  const others = Math.min(unl.length - chosen.length, unl.length - quorum)
  return countApprovals(chosen).some(({ count }) => count < quorum && count + others >= quorum)
}
