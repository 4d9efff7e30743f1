/**
 * The server side of the three basic requests between peers: proposals by hash, ledgers by range, and the outputs of a
 * ledger. Each has limits on size and concurrency. protocols/sync.md specifies them.
 */

import {
  decodeCanonical,
  encodeOutputList,
  encodeProposalMessage,
  hashOf,
  LIMITS,
  PROPOSAL_LIMITS
} from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import { readRequest } from '../../../network/fetch/read-request.ts'
import { SERVICES } from '../../../network/fetch/service-names.ts'
import { type Network, RequestError } from '../../../network/index.ts'
import { FEW_TO_SCAN, type LedgerStore } from '../../../storage/ledger/index.ts'
import type { ProposalPool } from '../driver/proposal-pool.ts'
import { serveHistory } from './history-runs.ts'

/** Ledgers asked for in one request. */
export const LEDGERS_PER_REQUEST = 256
const SMALL_REQUEST_BYTES = 64
const PROPOSALS_REQUEST_BYTES = LIMITS.validators * 40
/** An answer that has reached the tip waits this long for the next ledger. */
const FOLLOW_MS = 250

/** Registers their handlers, and the one for runs of old ledgers. */
export async function serve(network: Network, pool: ProposalPool, ledgers: LedgerStore): Promise<void> {
  await network.handle(
    SERVICES.proposals,
    1,
    {
      maxRequestBytes: PROPOSALS_REQUEST_BYTES,
      maxResponseBytes: PROPOSAL_LIMITS.messageBytes,
      parallel: { perPeer: 4, observers: 8 }
    },
    (request) => serveProposals(pool, request)
  )
  await network.handle(
    SERVICES.ledgers,
    1,
    {
      maxRequestBytes: SMALL_REQUEST_BYTES,
      maxResponseBytes: LIMITS.recordBytes,
      parallel: { perPeer: 2, observers: 16 }
    },
    (request) => serveLedgers(ledgers, request)
  )
  await network.handle(
    SERVICES.outputs,
    1,
    {
      maxRequestBytes: SMALL_REQUEST_BYTES,
      maxResponseBytes: LIMITS.outputListBytes,
      parallel: { perPeer: 2, observers: 4 }
    },
    (request) => serveOutputs(ledgers, request)
  )
  await serveHistory(network, ledgers)
}

async function* serveProposals(pool: ProposalPool, request: Uint8Array): AsyncGenerator<Uint8Array> {
  const options = { maxBytes: PROPOSALS_REQUEST_BYTES, name: 'proposals request' }
  const { hashes } = readRequest(() => decodeCanonical(pb.ProposalsRequest, request, options))
  const names = hashes.slice(0, LIMITS.validators).map((hash) => readRequest(() => hashOf(hash, 'proposal hash')))
  for (const hash of new Set(names)) {
    const whole = pool.whole(hash)
    if (whole !== undefined) yield encodeProposalMessage(whole)
  }
}

async function* serveLedgers(ledgers: LedgerStore, request: Uint8Array): AsyncGenerator<Uint8Array> {
  const options = { maxBytes: SMALL_REQUEST_BYTES, name: 'ledgers request' }
  const { from, count } = readRequest(() => decodeCanonical(pb.LedgersRequest, request, options))
  const wanted = Math.min(count, LEDGERS_PER_REQUEST)
  if (from < ledgers.first()) {
    throw new RequestError('refused', `ledgers before ${ledgers.first()} are not kept here`)
  }
  let next = from
  // Without that wait, a nearly synced peer would request each ledger separately, and miss the votes on all of them.
  while (next < from + wanted) {
    if (next === ledgers.tip().seq + 1) await ledgers.nextAppend(FOLLOW_MS)
    const before = next
    const last = Math.min(from + wanted - 1, ledgers.tip().seq)
    if (next > last) return
    for await (const record of readRecords(ledgers, next, last)) {
      next++
      yield record
    }
    if (next === before) return
  }
}

async function* readRecords(ledgers: LedgerStore, from: number, to: number): AsyncGenerator<Uint8Array> {
  // A peer near the tip gets its few ledgers without a second decoding.
  if (to - from < FEW_TO_SCAN) return yield* ledgers.records(from, to)
  for await (const run of ledgers.scan(from, to)) yield* run.map(({ encode }) => encode())
}

async function serveOutputs(ledgers: LedgerStore, request: Uint8Array): Promise<Uint8Array> {
  const options = { maxBytes: SMALL_REQUEST_BYTES, name: 'outputs request' }
  const { seq } = readRequest(() => decodeCanonical(pb.OutputsRequest, request, options))
  const outputs = await (await ledgers.rangeOf(seq)).getOutputs(seq)
  if (outputs === null) throw new RequestError('refused', `the outputs of ledger ${seq} are not here`)
  return encodeOutputList(outputs)
}
