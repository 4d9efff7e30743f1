import type { LedgerStore } from '../../ledger/index.js'
import { parseNetworkId, prefixOf } from '../../model/network-id.js'
import { NodeError } from '../errors.js'

type Start = Pick<LedgerStore, 'tip' | 'milestoneConfig' | 'getConfig' | 'getGenesis'>

/**
 * A former quorum can sign a start of its own, but none that leads through the validators of a full id.
 *
 * @returns what the operator must do if the start is too early to tell, or null
 * @throws NodeError
 */
export async function checkNamedValidators(start: Start, id: string | null): Promise<string | null> {
  const named = parseNetworkId(id)?.named ?? null
  if (named === null) return null
  const { since, prefixes } = named
  if (start.tip().seq < since)
    return `the node starts before ledger ${since}, so the validators in the id are not checked: once it has caught up, compare the id that \`hp-p2p status\` shows`
  const hash = await start.milestoneConfig(since)
  const config = hash === null ? start.getGenesis()?.config : await start.getConfig(hash)
  if (config?.unl.map(prefixOf).toSorted().join() === prefixes.toSorted().join()) return null
  throw new NodeError(
    `the offered ledgers have other validators after ledger ${since} than --network names: check that the id is whole, and join through another node`
  )
}
