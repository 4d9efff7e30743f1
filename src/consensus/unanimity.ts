import { quorumOf, safeFaults } from './quorum.js'
import type { ConsensusConfig, LedgerHeader } from './types.js'
import { WIRE } from './wire.js'

/**
 * True if the prevotes of all validators in attempt 0 close this ledger, without precommits. Each such prevote is then
 * a pledge to vote for no other ledger. protocols/consensus.md has the proofs.
 *
 * Pledges to different ledgers are sure to be released only among 3f + 1 validators. A lone validator never pledges,
 * because it keeps voting where damage has hidden what it said.
 *
 * @param wire the wire version in force; older releases keep no pledges
 */
export function mayCloseUnanimously({ proposals }: LedgerHeader, config: ConsensusConfig, wire: number): boolean {
  const n = config.unl.length
  const f = safeFaults(n, quorumOf(n, config.threshold))
  return wire >= WIRE.unanimity && n > 1 && n === 3 * f + 1 && proposals.length === n
}
