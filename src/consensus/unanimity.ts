import type { ConsensusConfig } from '../base/model/index.ts'
import { WIRE } from '../base/model/wire.ts'
import { quorumOf, safeFaults } from './quorum.ts'

/**
 * True if the prevotes of all validators in round 0 close this ledger, without precommits. Each such prevote is then
 * a pledge to vote for no other ledger. protocols/consensus.md has the proofs.
 *
 * This fast path is used only where validators that have pledged to different ledgers can release each other (see
 * dissent.ts): half a quorum and one equivocator must outnumber the tolerated Byzantine validators. That holds at the
 * usual threshold. It is never used where the quorum is everybody, because a validator keeps voting there even if
 * damage has hidden its pledge.
 *
 * @param wire the wire version in force; older releases keep no pledges, or only among 3f + 1 validators
 */
export function mayCloseUnanimously(
  { proposals }: { proposals: { length: number } },
  config: Pick<ConsensusConfig, 'unl' | 'threshold'>,
  wire: number
): boolean {
  const n = config.unl.length
  const q = quorumOf(n, config.threshold)
  const f = safeFaults(n, q)
  const isReleased = wire >= WIRE.unanimityAtAllSizes ? Math.ceil(q / 2) >= f : n === 3 * f + 1
  return wire >= WIRE.unanimity && q < n && isReleased && proposals.length === n
}
