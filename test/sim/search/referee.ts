import type { Hash, Vote } from '../../../src/base/model/index.ts'
import type { Lock } from '../../../src/consensus/events.ts'
import type { Rules } from '../model/rules.ts'
import type { Attacker } from './attacker.ts'

/** In the model's terms, the ledger of the bond and the other ledger. */
const [BOUND, OTHER] = [0, 1]

/**
 * Whether the model of the voting rules allows a real core's new vote. What the model proves holds only for such cores.
 *
 * @param lock the lock or pledge in the validator's journal, written with this vote or before it
 * @param seen all earlier honest votes
 */
export function isAllowed(rules: Rules, { kind, hash, round }: Vote, lock: Lock | null, seen: Attacker): boolean {
  if (hash === null) return true
  if (kind === 'precommit') {
    return seen.quorumFor(hash, round) !== null && lock?.prevotes?.round === round && lock.ledger.hash === hash
  }
  if (lock === null) return true
  const numberOf = (of: Hash | null): number | null => (of === null ? null : of === lock.ledger.hash ? BOUND : OTHER)
  const since = Array.from({ length: round - lock.round }, (_, index) => lock.round + index)
  const newer = since.some((earlier) => seen.quorumFor(hash, earlier) !== null) ? 1 << OTHER : 0
  const bond = { ledger: BOUND, isPledge: lock.prevotes === null, newer }
  if (rules.mayPrevote(bond, numberOf(hash)!)) return true
  const dissent = since
    .flatMap((earlier) => seen.prevotesIn(earlier))
    .filter((vote) => rules.dissents(numberOf(vote.hash), BOUND))
  return rules.isReleased(bond.isPledge, new Set(dissent.map(({ validator }) => validator)).size)
}
