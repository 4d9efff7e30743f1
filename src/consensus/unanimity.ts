import type { ConsensusConfig } from '../model/index.js'
import { WIRE } from '../model/wire.js'
import { quorumOf, safeFaults } from './quorum.js'

/**
 * True if the prevotes of all validators in round 0 close this ledger, without precommits. Each such prevote is then
 * a pledge to vote for no other ledger. protocols/consensus.md has the proofs.
 *
 * Pledges to different ledgers must release each other: half a quorum and one equivocator have to outnumber the liars. That
 * holds at the usual threshold. A validator never pledges where all are needed, because it keeps voting there even if
 * damage has hidden what it said.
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
