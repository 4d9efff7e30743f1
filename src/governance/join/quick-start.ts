/**
 * Both sides of the `quick-start` request, by which an invited validator learns whether to vote first, and fetch the
 * history afterwards. The inviter decides, because a closed network's other nodes do not admit the new one yet.
 *
 * Such a start is safe only if the last holder of the history cannot be removed meanwhile, and releases before 0.10 do
 * not refuse that removal. A validator that is down cannot be asked for its release, and is the usual reason for a
 * replacement. So it suffices that each quorum includes a validator that is known to refuse.
 */

import * as pb from '../../base/codec/pb/join.js'
import type { PublicKey } from '../../base/model/index.js'
import { quorumOf } from '../../consensus/quorum.js'
import { fetchHoldings, isBeforeBackfill } from '../../engine/peers/holdings.js'
import type { Wanted } from '../../engine/peers/start-records.js'
import { JOIN_SERVICES } from '../../network/fetch/service-names.js'
import { type Network, RequestError } from '../../network/index.js'
import type { SharedLedgers } from '../../storage/ledger/index.js'

/** A history of up to this many ledgers takes seconds, and is fetched before the node votes. */
export const SHORT_HISTORY = 5000

/** @throws RequestError unless a node that wants this many ledgers should start from a recent base */
export async function allowQuickStart(network: Network, ledgers: SharedLedgers, wanted: number): Promise<Uint8Array> {
  const { seq } = ledgers.tip()
  const config = await ledgers.configAt(seq + 1)
  const isShort = ledgers.older.awaited === null && Math.min(wanted, seq - ledgers.first() + 1) <= SHORT_HISTORY
  if (config === null || isShort) throw new RequestError('refused', 'the history is short')
  const others = config.unl.filter((key) => key !== network.publicKey)
  const answers = await Promise.all(others.map((peer) => fetchHoldings(network, peer)))
  const isOld = answers.some(isBeforeBackfill)
  const unknown = answers.filter((holdings) => holdings === null).length
  if (isOld || unknown >= quorumOf(config.unl.length, config.threshold))
    throw new RequestError('refused', 'a validator may run a release before 0.10')
  return new Uint8Array()
}

export async function mayStartQuickly(network: Network, peer: PublicKey, wanted: Wanted, signal: AbortSignal) {
  try {
    const request = pb.StartRequest.encode({ ledgers: wanted.ledgers, spanMs: wanted.spanMs ?? 0 })
    await network.request(peer, JOIN_SERVICES.quickStart, request, { maxResponseBytes: 1024, signal })
    return true
  } catch (error) {
    if (error instanceof RequestError) return false
    throw error
  }
}
