/** Both sides of the `history` request, which carries a run of old ledgers with their outputs in one message. */

import { decodeCanonical, encodeOutputList, LIMITS } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import { optionsOf } from '../../../network/fetch/fetch.ts'
import type { Turn } from '../../../network/fetch/race.ts'
import { readRequest } from '../../../network/fetch/read-request.ts'
import { type Network, RequestError } from '../../../network/index.ts'
import { type KeptLedgers, type LedgerStore, orNull, RUN } from '../../../storage/ledger/index.ts'

const SERVICE = 'history'
const REQUEST_BYTES = 64
/** Only a run of one ledger may be larger. Larger outputs are left to the `outputs` request. */
const RUN_BYTES = 4 * RUN.bytes
const ANSWER_BYTES = LIMITS.recordBytes + 2 * RUN_BYTES
const NO_BYTES = new Uint8Array()

export const bytesOfRun = ({ ledgers }: pb.HistoryRun): number =>
  ledgers.reduce((sum, { record, outputs }) => sum + record.length + outputs.length, 0)

/** @throws RequestError; CodecError */
export async function fetchRun(network: Network, turn: Turn, request: pb.HistoryRequest): Promise<pb.HistoryRun> {
  const options = optionsOf(turn, ANSWER_BYTES)
  const answer = await network.request(turn.source, SERVICE, pb.HistoryRequest.encode(request), options)
  const limits = { ledgers: request.count }
  return decodeCanonical(pb.HistoryRun, answer, { maxBytes: ANSWER_BYTES, name: 'old ledgers', limits })
}

export async function serveHistory(network: Pick<Network, 'handle'>, ledgers: LedgerStore): Promise<void> {
  const parallel = { perPeer: 1, observers: 4 }
  const limits = { maxRequestBytes: REQUEST_BYTES, maxResponseBytes: ANSWER_BYTES, parallel }
  await network.handle(SERVICE, 1, limits, async (bytes) => {
    const options = { maxBytes: REQUEST_BYTES, name: 'history request' }
    const { last, count } = readRequest(() => decodeCanonical(pb.HistoryRequest, bytes, options))
    return pb.HistoryRun.encode(await readHistoryRun(await ledgers.rangeOf(last), last, Math.min(count, RUN.ledgers)))
  })
}

/** Reads up to `count` ledgers that end with `last`. @throws RequestError */
export async function readHistoryRun(range: KeptLedgers, last: number, count: number): Promise<pb.HistoryRun> {
  const first = Math.max(range.first(), last - count + 1)
  const base = first === 1 ? NO_BYTES : await range.linkRecord(first - 1)
  const ledgers: pb.OldLedger[] = []
  let bytes = 0
  // A scan gives each ledger with the outputs of the one before.
  for await (const run of range.scan(first, last + 1, { withOutputs: true })) {
    for (const { ledger, encode, outputsBefore } of run) {
      const before = ledgers.at(-1)
      if (before !== undefined && outputsBefore !== 'none') {
        const outputs = outputsBefore === 'unread' ? await readOutputs(range, ledger.header.seq - 1) : outputsBefore
        if (outputs.length <= RUN_BYTES) before.outputs = outputs
        bytes += outputs.length
      }
      if (ledger.header.seq <= last) {
        const record = encode()
        ledgers.push({ record, outputs: NO_BYTES })
        bytes += record.length
      }
      if (bytes > RUN_BYTES && first < last) return await readHistoryRun(range, last, Math.ceil(ledgers.length / 2))
    }
  }
  if (base !== null && first <= last && ledgers.length === last - first + 1) return { base, ledgers }
  throw new RequestError('refused', `ledger ${last} is not kept here`)
}

async function readOutputs(range: KeptLedgers, seq: number): Promise<Uint8Array> {
  return encodeOutputList((await orNull(range.getOutputs(seq))) ?? [])
}
