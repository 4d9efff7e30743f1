/**
 * Cuts the ledgers of an export or a backup into runs: the batches in which the store takes older history.
 *
 * A file has one or more chains. Each has a genesis frame, a base if it begins after ledger 1, and its ledgers in
 * ascending order. A ledger's outputs come only after the next ledger, which proves them.
 */

import { CodecError, decodeGenesis, networkIdOf } from '../../base/codec/index.ts'
import type { HistoryRun } from '../../base/codec/pb/sync.ts'
import { decodeLinkRecord, type KeptRange, RUN } from '../../storage/ledger/index.ts'
import type { Frame } from './archive.ts'
import { LEDGER_FRAMES } from './ledger-frames.ts'

export const NO_BYTES = new Uint8Array()

export type NumberedRun = HistoryRun & KeptRange

/** Yields the runs in the file's order, and ignores frames of other kinds. */
export async function* readRuns(frames: AsyncIterable<Frame>, networkId: string): AsyncGenerator<NumberedRun> {
  // The ledgers that are not yielded yet begin with number `first`, and follow the record `base`.
  const buffered: HistoryRun['ledgers'] = []
  let base: Uint8Array = NO_BYTES
  let first = 1
  let bytes = 0

  function* flush(count: number): Generator<NumberedRun> {
    const ledgers = buffered.splice(0, count)
    if (count > 0) yield { base, ledgers, first, last: first + count - 1 }
    base = ledgers.at(-1)?.record ?? base
    first += count
    bytes = 0
  }

  for await (const { type, payload } of frames) {
    switch (type) {
      case LEDGER_FRAMES.genesis:
        if (networkIdOf(decodeGenesis(payload)) !== networkId)
          throw new CodecError('malformed', 'they belong to another network')
        yield* flush(buffered.length)
        break
      case LEDGER_FRAMES.base:
        base = payload
        first = decodeLinkRecord(payload).header.seq + 1
        break
      case LEDGER_FRAMES.ledger: {
        // The newest buffered ledger still waits for its outputs.
        const complete = buffered.length - 1
        if (complete > 0 && (complete >= RUN.ledgers || bytes >= RUN.bytes)) yield* flush(complete)
        buffered.push({ record: payload, outputs: NO_BYTES })
        break
      }
      case LEDGER_FRAMES.outputs: {
        const owner = buffered.at(-2)
        if (owner !== undefined) owner.outputs = payload
        break
      }
      default:
        continue
    }
    bytes += payload.length
  }
  yield* flush(buffered.length)
}
