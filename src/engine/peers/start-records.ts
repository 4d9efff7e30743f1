/**
 * Fetches a "start": the data with which a node can begin at a recent ledger instead of the genesis. Joining, skipping
 * pruned ledgers and repairing the store all use it. Nothing is verified here.
 *
 * A start consists of the milestones (the ledgers that changed the config, which prove the current validators), the
 * base (the header that the node continues from), and the ledger after the base, which shows that the base was closed.
 */

import { CodecError, encodeConsensusConfig, LIMITS } from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/join.ts'
import { LedgersRequest } from '../../base/codec/pb/sync.ts'
import type { History } from '../../base/model/history.ts'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { durationMs } from '../../base/util/duration.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { optionsOf } from '../../network/fetch/fetch.ts'
import type { Turn } from '../../network/fetch/race.ts'
import { JOIN_SERVICES, SERVICES } from '../../network/fetch/service-names.ts'
import { type Network, RequestError } from '../../network/index.ts'
import { decodeLinkRecord, LINK_RECORD_BYTES } from '../../storage/ledger/index.ts'

/** The limit is far above the number of config changes in any real network. */
const START_RECORDS_MAX = 100_000
/** The records stay in memory until all have arrived and can be checked. */
const START_BYTES_MAX = 256 * 1024 * 1024
/** A link record without its config: a header, and each validator's proposal hash and signature. */
const LINK_BYTES = { fixed: 512, perValidator: 104 }

/** About how many changes of such a config a start can hold. */
export function estimateChangesMax(config: ConsensusConfig): number {
  const bytes = encodeConsensusConfig(config).length + LINK_BYTES.fixed + config.unl.length * LINK_BYTES.perValidator
  return Math.min(START_RECORDS_MAX, Math.floor(START_BYTES_MAX / bytes))
}

/** This count asks for all ledgers that the peer has. */
const ALL_LEDGERS = 2 ** 32 - 1

/** The ledgers before a peer's last one that are wanted in full. */
export interface Wanted {
  /** Infinity starts from the genesis, whatever the peer has. */
  ledgers: number
  /** Asks for the ledgers of this much time instead, if the peer can find them. */
  spanMs?: number
}

/** Asks for as much of this history as the peer has. */
export function wantedFor(history: History): Wanted {
  if (typeof history === 'number') return { ledgers: history }
  const spanMs = durationMs(history)
  if (spanMs === null) return { ledgers: ALL_LEDGERS }
  // The count is an estimate, at a ledger a second, by which a peer decides on a quick start.
  return { ledgers: Math.min(ALL_LEDGERS, spanMs / 1000), spanMs }
}

/** What a peer offers as a start, unchecked. */
export interface FetchedStart {
  milestones: Uint8Array[]
  base: Uint8Array
  next: Uint8Array
}

/**
 * Fetches a start with the ledger after its base. Returns null if the node should start from the genesis.
 *
 * @throws NodeError
 */
export async function fetchStart(
  network: Network,
  turn: Turn,
  ledgers: number,
  spanMs = 0
): Promise<FetchedStart | null> {
  const milestones = await fetchStartRecords(network, turn, ledgers, spanMs)
  const base = milestones.pop()
  if (base === undefined) return null
  try {
    const from = decodeLinkRecord(base).header.seq + 1
    const request = LedgersRequest.encode({ from, count: 1 })
    const options = optionsOf(turn, LIMITS.recordBytes)
    for await (const next of network.requestStream(turn.source, SERVICES.ledgers, request, options)) {
      return { milestones, base, next }
    }
    throw new NodeError(`the node lacks ledger ${from}, which must show that its start was closed: ask another node`)
  } catch (error) {
    if (!(error instanceof RequestError || error instanceof CodecError)) throw error
    throw new NodeError(`the node did not hand over its ledgers: ${error.message}`)
  }
}

/**
 * Fetches unchecked link records: the ledgers that changed the config, ascending, and then the base. The base lies at
 * least `ledgers` before the peer's tip. The result is empty if the node should start from the genesis.
 *
 * @throws NodeError
 */
export async function fetchStartRecords(
  network: Network,
  turn: Turn,
  ledgers: number,
  spanMs = 0
): Promise<Uint8Array[]> {
  if (ledgers === Number.POSITIVE_INFINITY) return []
  const request = pb.StartRequest.encode({ ledgers, spanMs })
  const records: Uint8Array[] = []
  let bytes = 0
  const options = optionsOf(turn, LINK_RECORD_BYTES)
  try {
    for await (const record of network.requestStream(turn.source, JOIN_SERVICES.start, request, options)) {
      bytes += record.length
      if (records.length >= START_RECORDS_MAX || bytes > START_BYTES_MAX)
        throw new NodeError('the node sends an endless list of config changes')
      records.push(record)
    }
  } catch (error) {
    if (error instanceof RequestError) throw new NodeError(`the node did not hand over its ledgers: ${error.message}`)
    throw error
  }
  return records
}
