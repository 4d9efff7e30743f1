/**
 * The client of the `outputs` request, for a node that needs a ledger's outputs without having computed them. The
 * answer is verified against the agreed outputs root, so any peer can supply it.
 */

import type { Logger } from 'pino'
import { CodecError, decodeOutputList, LIMITS, outputsRootOf } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { Hash, PublicKey, UserOutput } from '../../../base/model/index.ts'
import { type Demotions, Fetch, optionsOf } from '../../../network/fetch/fetch.ts'
import type { Turn } from '../../../network/fetch/race.ts'
import { SERVICES } from '../../../network/fetch/service-names.ts'
import type { Network } from '../../../network/index.ts'

const TIMEOUTS = { firstByteMs: 3000 }

/** The agreed outputs of ledger `seq` from any of `from`; null when nobody has them. */
export function fetchOutputs(
  network: Network,
  seq: number,
  root: Hash,
  from: PublicKey[],
  {
    signal,
    onBytes,
    ...options
  }: { onBytes?: Turn['onBytes'] | undefined; log: Logger; signal: AbortSignal; demotions?: Demotions }
): Promise<UserOutput[] | null> {
  const request = pb.OutputsRequest.encode({ seq })
  const fetch = new Fetch({
    ...options,
    sources: () => from,
    onWrongAnswer: (peer, { message }) => network.report(peer, 'wrong-answer', message)
  })
  const ask = async (turn: Turn): Promise<UserOutput[]> => {
    const count = (bytes: number): void => {
      turn.onBytes(bytes)
      onBytes?.(bytes)
    }
    const limits = optionsOf({ ...turn, onBytes: count }, LIMITS.outputListBytes, TIMEOUTS)
    const outputs = decodeOutputList(await network.request(turn.source, SERVICES.outputs, request, limits))
    if (outputsRootOf(outputs) === root) return outputs
    throw new CodecError('malformed', `outputs of ledger ${seq} that were not agreed`)
  }
  return fetch.get(`the outputs of ledger ${seq}`, ask, signal)
}
