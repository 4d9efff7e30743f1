/**
 * State sync over the network: it serves chunks of this node's state to peers, copies a state from peers, and compares
 * the local state with a peer's. The algorithms are in `src/storage/state`, which verifies each chunk by its hash. This file
 * connects them to the `state` request, and `state-sources.ts` chooses the peers.
 */

import type { Logger } from 'pino'
import { decodeCanonical, hashOf } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import { travelMsOf } from '../../../base/util/rates/pace.ts'
import { ANSWER_MS_MAX } from '../../../network/fetch/fetch.ts'
import { readRequest } from '../../../network/fetch/read-request.ts'
import type { Network } from '../../../network/index.ts'
import {
  type ChunkWant,
  type DiffOptions,
  type DirNode,
  diffState,
  REQUEST_BYTES_MAX,
  REQUEST_CHUNKS_MAX,
  type StateDiff,
  StateError,
  type StateStore,
  type SyncProgress,
  syncState
} from '../../../storage/state/index.ts'
import { ANSWER_BYTES, askStateRoot, STATE_SERVICE, StateSources } from './state-sources.ts'

/** Allows for a path, a hash and a few numbers for each requested chunk. */
const REQUEST_BYTES = REQUEST_CHUNKS_MAX * 5000
/** The request rate per peer. An answer has about 2 MiB, so a copy runs at no more than a few hundred MB/s. */
const RATE_LIMIT = { perSecond: 200, burst: 400 }
const PARALLEL = { perPeer: 8, observers: 16 }

/**
 * Serves chunks of agreed states.
 *
 * @param isMember identifies validators, which take precedence when not all peers can copy at once
 */
export async function serveState(
  network: Network,
  state: StateStore,
  isMember: (peer: PublicKey) => boolean
): Promise<void> {
  const options = {
    maxRequestBytes: REQUEST_BYTES,
    maxResponseBytes: ANSWER_BYTES,
    rateLimit: RATE_LIMIT,
    parallel: PARALLEL
  }
  await network.handle(STATE_SERVICE, 1, options, async (request, peer) => {
    const { root, wants } = readRequest(() => decodeRequest(request))
    const copier = { name: peer, isMember: isMember(peer) }
    const { reader } = state
    const found = root === null ? [await reader.readRootChunk(copier)] : await reader.readChunks(root, wants, copier)
    const chunks = found.map((content) => ({ present: content !== undefined, content: content ?? new Uint8Array(0) }))
    return pb.StateChunks.encode({ chunks })
  })
}

/** A null root asks for the current root. */
function decodeRequest(request: Uint8Array): { root: Hash | null; wants: ChunkWant[] } {
  const options = { maxBytes: REQUEST_BYTES, name: 'state request', limits: { wants: REQUEST_CHUNKS_MAX } }
  const message = decodeCanonical(pb.StateRequest, request, options)
  const wants = message.wants.map((want) => ({ ...want, hash: hashOf(want.hash, 'state request: hash') }))
  if (message.root.length === 0 && wants.length === 0) return { root: null, wants }
  return { root: hashOf(message.root, 'state request: root'), wants }
}

export interface StateCopyOptions {
  network: Network
  state: StateStore
  log: Logger
  signal: AbortSignal
  onProgress: (progress: SyncProgress) => void
}

/** Copies the agreed state `root` from the peers that are connected, and commits it. Rejects when they do not have it. */
export async function copyState(root: Hash, options: StateCopyOptions): Promise<void> {
  const { network, state, log, signal, onProgress } = options
  const sources = new StateSources(network, root)
  const copying = new AbortController()
  try {
    // The peers must pin the root first. Scanning a large state here takes longer than their next ledger.
    if (!(await sources.keep(AbortSignal.any([signal, copying.signal])))) {
      throw new StateError('unavailable', 'no connected peer has the required state')
    }
    await syncState({
      store: state,
      target: root,
      log,
      signal,
      onProgress,
      onBadSource: (source, error) => {
        sources.bad.add(source)
        network.report(source, 'wrong-answer', `state: ${error.message}`)
      },
      timeoutMs: ANSWER_MS_MAX + travelMsOf(REQUEST_BYTES_MAX),
      fetchChunks: (wants, _, requestSignal) => sources.fetch(wants, requestSignal)
    })
  } finally {
    copying.abort()
  }
}

/** Compares a state of ours with the one that the peer has now. Throws RequestError and StateError. */
export async function diffWithPeer(
  network: Network,
  peer: PublicKey,
  local: DirNode,
  options: Pick<DiffOptions, 'limits' | 'maxDifferences' | 'signal'> = {}
): Promise<StateDiff> {
  const remote = await askStateRoot(network, peer, options.signal)
  const sources = new StateSources(network, remote, peer)
  return await diffState({
    ...options,
    local,
    remote,
    onBadSource: (source, error) => network.report(source, 'wrong-answer', `state: ${error.message}`),
    fetchChunks: (wants, _, signal) => sources.fetch(wants, signal)
  })
}
