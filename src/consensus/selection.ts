import type { Proposal, PublicKey } from '../model/index.js'
import { WIRE } from '../model/wire.js'
import { countApprovals } from './approvals.js'
import type { RoundTimeouts } from './round-timeouts.js'
import type { SlowValidatorDetector } from './slow-validator-detector.js'

/** Release 0.3 holds its hearings in the ledgers whose seq is a multiple of this. */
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
  punctuality: Pick<SlowValidatorDetector, 'awaitsProposalOf' | 'isPresent' | 'deservesTick'>
  tempo: Pick<RoundTimeouts, 'isExecutionBound'>
}

/**
 * Chooses the proposals of round 0. That round has no leader, so it succeeds only if the validators choose alike.
 * A slow validator's proposal reaches some of them in time and not others, and therefore all of them leave it out.
 *
 * @param held at most one proposal of each validator
 * @param missing the validators that have not proposed
 */
export function selectProposals(held: Proposal[], missing: PublicKey[], options: SelectionOptions): Selection {
  const { unl, quorum, punctuality, tempo } = options
  const leftOut = findLeftOut(held, unl, quorum)
  const chosen = held.filter(({ validator }) => !leftOut.has(validator))
  if (isHearing(chosen, options)) {
    return { proposals: held, awaited: missing.filter((validator) => punctuality.isPresent(validator)) }
  }
  // Where executions take most of the time, a validator that lags in them catches up only if it gains a tick each ledger.
  const isAwaited = (validator: PublicKey): boolean =>
    (tempo.isExecutionBound && punctuality.deservesTick(validator)) ||
    (!leftOut.has(validator) && punctuality.awaitsProposalOf(validator))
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
