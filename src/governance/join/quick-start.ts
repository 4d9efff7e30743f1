/**
 * Both sides of the `quick-start` request, by which an invited validator learns whether to vote first, and fetch the
 * history afterwards. The inviter decides, because a closed network's other nodes do not admit the new one yet.
 * Such a start is safe because validators refuse to remove the last holder of the history meanwhile.
 */

import * as pb from '../../base/codec/pb/join.ts'
import type { PublicKey } from '../../base/model/index.ts'
import type { Wanted } from '../../engine/peers/start-records.ts'
import { JOIN_SERVICES } from '../../network/fetch/service-names.ts'
import { type Network, RequestError } from '../../network/index.ts'
import type { SharedLedgers } from '../../storage/ledger/index.ts'

/** A history of up to this many ledgers takes seconds, and is fetched before the node votes. */
export const SHORT_HISTORY = 5000

/** @throws RequestError unless a node that wants this many ledgers should start from a recent base */
export function allowQuickStart(ledgers: SharedLedgers, wanted: number): Uint8Array {
  const kept = ledgers.tip().seq - ledgers.first() + 1
  if (ledgers.older.awaited === null && Math.min(wanted, kept) <= SHORT_HISTORY)
    throw new RequestError('refused', 'the history is short')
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
