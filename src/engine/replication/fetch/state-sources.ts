/**
 * The client side of a state copy: it finds the peers that have a state, and spreads the chunk requests among them.
 *
 * Peers keep executing during a copy, so the wanted state would soon be overwritten. Asking a peer for a state root
 * therefore pins that state there for a minute. A peer that has pinned it is called a keeper, and this file renews the
 * pins until the copy has ended. See "Copying the state" in protocols/sync.md.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { HASH_BYTES, hexToBytes } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import { pause } from '../../../base/util/pause.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { Demotions, Fetch, optionsOf } from '../../../network/fetch/fetch.ts'
import type { Ask, Turn } from '../../../network/fetch/race.ts'
import { type Network, RequestError, type RequestOptions } from '../../../network/index.ts'
import {
  BLOCK_BYTES,
  type ChunkAnswer,
  type ChunkWant,
  isChunk,
  REQUEST_CHUNKS_MAX,
  rootOfChunk,
  rootWant
} from '../../../storage/state/index.ts'

export const STATE_SERVICE = 'state'
export const ANSWER_BYTES = REQUEST_CHUNKS_MAX * (BLOCK_BYTES + 64)
/** The interval stays within a source's rate limit. Exceeding that limit would lower this node's score. */
const ASK_INTERVAL_MS = 8
const CHUNK_TIMEOUTS = { firstByteMs: 5000 }
/** A root has only 40 bytes. */
const ROOT_TIMEOUTS = { ...CHUNK_TIMEOUTS, totalMs: 15_000 }
/** The most peers that are asked to pin a root for this node. */
const KEEPERS_MAX = 8
/** Sources drop a root after a minute without requests. */
const KEEP_INTERVAL_MS = 15_000
/** After the first peer has named its root, the others have this long to answer. */
const NAMING_MS = 500

/**
 * Returns the peers' current state roots, most common first. The peers keep these roots readable from now on. Asking
 * for a given ledger's root instead would come too late when ledgers close quickly.
 */
export async function findRoots(network: Network, signal: AbortSignal): Promise<Hash[]> {
  const votes = new Map<Hash, number>()
  const ending = new AbortController()
  const { promise: named, resolve: hasNamed } = Promise.withResolvers<void>()
  const ask = async (peer: PublicKey): Promise<void> => {
    const asking = AbortSignal.any([signal, ending.signal])
    const root = await askStateRoot(network, peer, asking)
    // Only a peer that can serve this root counts.
    if (!(await keepsRoot(network, peer, root, asking))) return
    votes.set(root, (votes.get(root) ?? 0) + 1)
    hasNamed()
  }
  const all = Promise.allSettled(chooseKeepers(network).map(ask))
  await Promise.race([all, named.then(() => delay(NAMING_MS, undefined, { ref: false }))])
  ending.abort()
  return [...votes].sort(([, a], [, b]) => b - a).map(([root]) => root)
}

/** The root that the committed state of a peer has now. Throws RequestError. */
export async function askStateRoot(network: Network, peer: PublicKey, signal?: AbortSignal): Promise<Hash> {
  const request = pb.StateRequest.encode({ root: new Uint8Array(0), wants: [] })
  const chunks = await ask(network, peer, request, 1, rootOptions(signal))
  const root = chunks[0] === undefined ? undefined : rootOfChunk(chunks[0])
  if (root === undefined) throw new RequestError('failed', 'the peer has no state that it could name')
  return root
}

/** True when the peer has the state `root` and keeps it for this node for a while. */
async function keepsRoot(network: Network, peer: PublicKey, root: Hash, signal: AbortSignal): Promise<boolean> {
  const want = rootWant(root)
  const [chunk] = await ask(network, peer, encodeRequest(root, [want]), 1, rootOptions(signal))
  return chunk !== undefined && isChunk(want, chunk)
}

function rootOptions(signal: AbortSignal | undefined): RequestOptions {
  return { maxResponseBytes: ANSWER_BYTES, timeouts: ROOT_TIMEOUTS, ...(signal === undefined ? {} : { signal }) }
}

/** Validators come before observers, which may be strangers. */
function chooseKeepers(network: Network): PublicKey[] {
  const peers = network.peers().filter(({ connected }) => connected)
  const ranked = [...peers.filter(({ inUnl }) => inUnl), ...peers.filter(({ inUnl }) => !inUnl)]
  return ranked.slice(0, KEEPERS_MAX).map(({ publicKey }) => publicKey)
}

/** Requests the chunks of one root. Each of the parallel requests belongs to a fetch that begins with another peer. */
export class StateSources {
  /** Peers that sent wrong chunks. */
  readonly bad = new Set<PublicKey>()
  readonly #network: Network
  readonly #root: Hash
  readonly #only: PublicKey | undefined
  /** Peers that have shown that they keep the root. */
  readonly #keepers = new Set<PublicKey>()
  readonly #demotions = new Demotions()
  readonly #idle: Fetch[] = []
  /** The time at which each peer may be asked again, by performance.now(). */
  readonly #nextMs = new Map<PublicKey, number>()
  #fetches = 0

  /** @param only the one peer to ask; else all that are connected */
  constructor(network: Network, root: Hash, only?: PublicKey) {
    this.#network = network
    this.#root = root
    this.#only = only
  }

  /**
   * Has peers keep the root until `signal` aborts, however long the pauses between requests are.
   *
   * @returns true as soon as one peer keeps the root, or false if no peer has it
   */
  async keep(signal: AbortSignal): Promise<boolean> {
    const keepers = chooseKeepers(this.#network)
    const ask = async (peer: PublicKey): Promise<void> => {
      if (!(await keepsRoot(this.#network, peer, this.#root, signal))) throw new Error('it has another state')
      this.#keepers.add(peer)
    }
    const first = Promise.any(keepers.map(ask)).then(
      () => true,
      () => false
    )
    const timer = setInterval(() => {
      for (const peer of this.#keepers) ask(peer).catch(() => this.#keepers.delete(peer))
    }, KEEP_INTERVAL_MS)
    timer.unref()
    signal.addEventListener('abort', () => clearInterval(timer), { once: true })
    return await first
  }

  /** Returns the first answer with all chunks, or else the fullest one. */
  async fetch(wants: ChunkWant[], signal: AbortSignal): Promise<ChunkAnswer> {
    const fetch = this.#idle.shift() ?? this.#createFetch()
    const request = encodeRequest(this.#root, wants)
    let fullest: ChunkAnswer | undefined
    const askForAll: Ask<ChunkAnswer> = async (turn) => {
      const { source } = turn
      await this.#keepInterval(turn)
      const options = optionsOf(turn, ANSWER_BYTES, CHUNK_TIMEOUTS)
      const answer = { source, chunks: await ask(this.#network, source, request, wants.length, options) }
      if (countOf(answer) === wants.length) return answer
      if (fullest === undefined || countOf(answer) > countOf(fullest)) fullest = answer
      return null
    }
    try {
      const answer = (await fetch.get('chunks of the state', askForAll, signal)) ?? fullest
      if (answer !== undefined) return answer
      throw fetch.failure?.error ?? new RequestError('not-connected', 'no peer is connected that could have the state')
    } finally {
      this.#idle.push(fetch)
    }
  }

  #createFetch(): Fetch {
    const place = this.#fetches++
    return new Fetch({ sources: () => this.#rank(place), demotions: this.#demotions })
  }

  /** Keepers come first, and validators first among equals. The best peers are rotated by `place`. */
  #rank(place: number): PublicKey[] {
    const peers = this.#network
      .peers()
      .filter(
        ({ connected, publicKey }) => connected && !this.bad.has(publicKey) && publicKey === (this.#only ?? publicKey)
      )
      .map(({ publicKey, inUnl }) => ({ publicKey, rank: (this.#keepers.has(publicKey) ? 0 : 2) + (inUnl ? 0 : 1) }))
      .sort((a, b) => a.rank - b.rank)
    const best = peers.filter(({ rank }) => rank === peers[0]?.rank).length
    return [...peers.slice(place % Math.max(1, best), best), ...peers].map(({ publicKey }) => publicKey)
  }

  async #keepInterval({ source, signal }: Turn): Promise<void> {
    const nowMs = performance.now()
    const atMs = Math.max(nowMs, this.#nextMs.get(source) ?? 0)
    this.#nextMs.set(source, atMs + ASK_INTERVAL_MS)
    if (atMs > nowMs) await pause(atMs - nowMs, signal)
  }
}

function countOf({ chunks }: ChunkAnswer): number {
  return chunks.filter((chunk) => chunk !== undefined).length
}

function encodeRequest(root: Hash, wants: readonly ChunkWant[]): Uint8Array {
  return pb.StateRequest.encode({
    root: hexToBytes(root, HASH_BYTES),
    wants: wants.map((want) => ({ ...want, hash: hexToBytes(want.hash, HASH_BYTES) }))
  })
}

/** One request to one peer; the chunks that it has, unchecked. */
async function ask(
  network: Network,
  source: PublicKey,
  request: Uint8Array,
  count: number,
  options: RequestOptions
): Promise<(Uint8Array | undefined)[]> {
  const answer = await network.request(source, STATE_SERVICE, request, options)
  try {
    // Any encoding will do, because each chunk is verified by its hash.
    const { chunks } = pb.StateChunks.decode(answer, { limits: { chunks: REQUEST_CHUNKS_MAX } })
    return Array.from({ length: count }, (_, index) => (chunks[index]?.present ? chunks[index].content : undefined))
  } catch (error) {
    const message = `state chunks: ${messageOf(error)}`
    network.report(source, 'wrong-answer', message)
    throw new RequestError('bad-response', message, error)
  }
}
