/** Finds the peers that have a state, spreads requests among them, and has them keep the state during the copy. */
import { setTimeout as delay } from 'node:timers/promises'
import { HASH_BYTES, hexToBytes } from '../../codec/index.js'
import * as pb from '../../codec/pb/sync.js'
import type { Hash, PublicKey } from '../../consensus/types.js'
import { type Network, RequestError } from '../../network/index.js'
import {
  BLOCK_BYTES,
  type ChunkAnswer,
  type ChunkWant,
  isChunk,
  REQUEST_CHUNKS_MAX,
  rootOfChunk,
  rootWant
} from '../../state/index.js'
import { messageOf } from '../../thrown.js'

export const STATE_SERVICE = 'state'
export const ANSWER_BYTES = REQUEST_CHUNKS_MAX * (BLOCK_BYTES + 64)
/** The interval stays within a source's rate limit. Exceeding that limit would lower this node's score. */
const ASK_INTERVAL_MS = 8
/** After a timeout, the source is asked last, and all requests shrink, down to a single chunk. */
const ANSWER_TIMEOUTS = { firstByteMs: 5000, totalMs: 15_000 }
/** Sources that keep a root for this node. */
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
  let hasNamed = (): void => {}
  const named = new Promise<void>((resolve) => {
    hasNamed = resolve
  })
  const ask = async (peer: PublicKey): Promise<void> => {
    const asking = AbortSignal.any([signal, ending.signal])
    const root = await askStateRoot(network, peer, asking)
    // Earlier versions keep only what they are asked for by name.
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
  const chunks = await ask(network, peer, request, 1, signal)
  const root = chunks[0] === undefined ? undefined : rootOfChunk(chunks[0])
  if (root === undefined) throw new RequestError('failed', 'the peer has no state that it could name')
  return root
}

/** True when the peer has the state `root` and keeps it for this node for a while. */
async function keepsRoot(network: Network, peer: PublicKey, root: Hash, signal: AbortSignal): Promise<boolean> {
  const want = rootWant(root)
  const [chunk] = await ask(network, peer, encodeRequest(root, [want]), 1, signal)
  return chunk !== undefined && isChunk(want, chunk)
}

/** Validators come before observers, which may be strangers. */
function chooseKeepers(network: Network): PublicKey[] {
  const peers = network.peers().filter(({ connected }) => connected)
  const ranked = [...peers.filter(({ inUnl }) => inUnl), ...peers.filter(({ inUnl }) => !inUnl)]
  return ranked.slice(0, KEEPERS_MAX).map(({ publicKey }) => publicKey)
}

/** Requests the chunks of one root from the most suitable peers. */
export class StateSources {
  /** Peers that sent wrong chunks. */
  readonly bad = new Set<PublicKey>()
  readonly #network: Network
  readonly #root: Hash
  readonly #only: PublicKey | undefined
  /** Peers that timed out or lacked a chunk. */
  readonly #poor = new Set<PublicKey>()
  readonly #open = new Map<PublicKey, number>()
  /** The time at which each peer may be asked again, by performance.now(). */
  readonly #nextMs = new Map<PublicKey, number>()
  #turn = 0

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
    for (const { publicKey } of this.#network.peers()) this.#poor.add(publicKey)
    const ask = async (peer: PublicKey): Promise<void> => {
      if (!(await keepsRoot(this.#network, peer, this.#root, signal))) throw new Error('it has another state')
      this.#poor.delete(peer)
    }
    const first = Promise.any(keepers.map(ask)).then(
      () => true,
      () => false
    )
    const timer = setInterval(() => {
      for (const peer of keepers) if (!this.#poor.has(peer)) ask(peer).catch(() => this.#poor.add(peer))
    }, KEEP_INTERVAL_MS)
    timer.unref()
    signal.addEventListener('abort', () => clearInterval(timer), { once: true })
    return await first
  }

  async fetch(wants: ChunkWant[], attempt: number, signal: AbortSignal): Promise<ChunkAnswer> {
    const source = this.#choose(attempt)
    if (source === undefined) throw new RequestError('not-connected', 'no peer is connected that could have the state')
    this.#open.set(source, (this.#open.get(source) ?? 0) + 1)
    try {
      await this.#waitForTurn(source)
      const chunks = await ask(this.#network, source, encodeRequest(this.#root, wants), wants.length, signal)
      if (chunks.every((chunk) => chunk !== undefined)) this.#poor.delete(source)
      else this.#poor.add(source)
      return { source, chunks }
    } catch (error) {
      this.#poor.add(source)
      throw error
    } finally {
      this.#open.set(source, (this.#open.get(source) ?? 1) - 1)
    }
  }

  /** Prefers responsive peers, then validators, then the peer with the fewest open requests. */
  #choose(attempt: number): PublicKey | undefined {
    const peers = this.#network
      .peers()
      .filter(
        ({ connected, publicKey }) => connected && !this.bad.has(publicKey) && publicKey === (this.#only ?? publicKey)
      )
    const quick = peers.filter(({ publicKey }) => !this.#poor.has(publicKey))
    const validators = quick.filter(({ inUnl }) => inUnl)
    // Every second attempt considers all peers, because the quick peers may lack this state.
    const choice = attempt % 2 === 1 || quick.length === 0 ? peers : validators.length > 0 ? validators : quick
    const open = choice.map(({ publicKey }) => this.#open.get(publicKey) ?? 0)
    const least = choice.filter((_, index) => open[index] === Math.min(...open))
    this.#turn += 1
    return least[this.#turn % Math.max(1, least.length)]?.publicKey
  }

  async #waitForTurn(source: PublicKey): Promise<void> {
    const nowMs = performance.now()
    const atMs = Math.max(nowMs, this.#nextMs.get(source) ?? 0)
    this.#nextMs.set(source, atMs + ASK_INTERVAL_MS)
    if (atMs > nowMs) await delay(atMs - nowMs)
  }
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
  signal?: AbortSignal
): Promise<(Uint8Array | undefined)[]> {
  const answer = await network.request(source, STATE_SERVICE, request, {
    maxResponseBytes: ANSWER_BYTES,
    timeouts: ANSWER_TIMEOUTS,
    ...(signal === undefined ? {} : { signal })
  })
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
