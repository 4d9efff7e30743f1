/**
 * Exchanges the validators' signatures of output roots, which HotPocket 0.6 clients check. While this node has such
 * clients, it keeps one stream (`SignatureFeed`) open to each validator. It also serves streams to peers, with its own
 * signatures or, as a relay, with those of a validator that the peer cannot reach. See "Output signatures" in
 * protocols/sync.md.
 */

import type { Logger } from 'pino'
import type { PublicKey } from '../../../base/model/index.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import { readRequest } from '../../../network/fetch/read-request.ts'
import { type Network, RequestError } from '../../../network/index.ts'
import { SignatureFeed } from './signature-feed.ts'
import {
  decodeSignaturesRequest,
  encodeOutputSignature,
  KEPT_LEDGERS,
  MESSAGE_BYTES,
  SERVICE,
  type SignatureSource,
  STREAM_MS
} from './wire.ts'

/** Relayed feeds may all go through one peer, and must leave room for this node's other requests to it. */
const RELAYED_MAX = 32

export interface SignatureExchangeOptions {
  self: PublicKey
  own: SignatureSource
  network: Pick<Network, 'connected' | 'handle' | 'on' | 'peer' | 'report' | 'requestStream'>
  chain: Pick<AgreedChain, 'agreed' | 'isValidator'>
  /** True while users of this node need proofs. */
  hasUsers(): boolean
  /** A signature has come, or a feed has ended. */
  onChange(): void
  signal: AbortSignal
  log: Logger
}

export class SignatureExchange {
  readonly #options: SignatureExchangeOptions
  readonly #feeds = new Map<PublicKey, SignatureFeed>()
  /** The open answers, by peer and validator. A new request ends its predecessor, so that no peer multiplies the work. */
  readonly #answers = new Map<string, { source: SignatureSource }>()
  #turn = 0

  constructor(options: SignatureExchangeOptions) {
    this.#options = options
  }

  async start(): Promise<void> {
    const { network, own, signal } = this.#options
    signal.addEventListener('abort', () => {
      for (const source of [own, ...this.#feeds.values()]) source.changes.notify()
    })
    // A validator that has reconnected is asked immediately.
    network.on('peer:ready', ({ publicKey }) => this.#feeds.get(publicKey)?.changes.notify())
    const rateLimit = { perSecond: 2 * RELAYED_MAX, burst: 8 * RELAYED_MAX }
    const limits = { maxRequestBytes: MESSAGE_BYTES, maxResponseBytes: MESSAGE_BYTES, rateLimit }
    await network.handle(SERVICE, 1, limits, (request, peer, ended) => this.#answer(request, peer, ended))
  }

  feedOf(validator: PublicKey): Pick<SignatureFeed, 'isLive' | 'newest' | 'signatureOf'> | undefined {
    return this.#feeds.get(validator)
  }

  /** Call this when the first user connects, and when the UNL changes. */
  update(): void {
    const { self, own, chain, hasUsers } = this.#options
    for (const validator of this.#feeds.keys()) if (!chain.isValidator(validator)) this.#feeds.delete(validator)
    if (!hasUsers()) return
    for (const validator of chain.agreed.unl) if (validator !== self) this.#feedFor(validator).start(own.newest)
  }

  #feedFor(validator: PublicKey): SignatureFeed {
    const known = this.#feeds.get(validator)
    if (known !== undefined) return known
    const isAskedFor = (): boolean => this.#answers.values().some(({ source }) => source === feed)
    const feed: SignatureFeed = new SignatureFeed({
      ...this.#options,
      validator,
      isWanted: () => this.#feeds.get(validator) === feed && (this.#options.hasUsers() || isAskedFor()),
      choosePeer: () => this.#choosePeer(validator)
    })
    this.#feeds.set(validator, feed)
    return feed
  }

  #choosePeer(validator: PublicKey): PublicKey | null {
    const { network, chain } = this.#options
    const connected = network.connected()
    if (connected.includes(validator)) return validator
    if ([...this.#feeds].filter(([key, feed]) => key !== validator && feed.isRelayed).length >= RELAYED_MAX) return null
    const relays = connected.filter((key) => chain.isValidator(key) && !network.peer(key).unreached.includes(validator))
    return relays[this.#turn++ % relays.length] ?? null
  }

  async *#answer(request: Uint8Array, peer: PublicKey, ended: AbortSignal): AsyncGenerator<Uint8Array> {
    const { self, own, network, chain, signal } = this.#options
    const { validator, from } = readRequest(() => decodeSignaturesRequest(request))
    if (validator !== self && !(chain.isValidator(validator) && network.connected().includes(validator))) {
      throw new RequestError('refused', `validator ${validator} is not in touch with this node`)
    }
    const feed = validator === self ? null : this.#feedFor(validator)
    const source = feed ?? own
    const name = peer + validator
    const answer = { source }
    this.#answers.set(name, answer)
    feed?.start(Math.max(Math.min(from, own.newest), own.newest - KEPT_LEDGERS))
    const endMs = performance.now() + STREAM_MS
    // A relayed feed is not relayed again, or two nodes could wait for each other.
    const isOpen = (): boolean =>
      !signal.aborted && !ended.aborted && this.#answers.get(name) === answer && source.isLive && !feed?.isRelayed
    try {
      for (let seq = from; isOpen() && performance.now() < endMs;) {
        seq = Math.max(seq, source.newest - KEPT_LEDGERS)
        if (seq > source.newest) {
          await source.changes.next(endMs, ended)
          continue
        }
        const signature = await source.signatureOf(seq)
        if (signature !== null) yield encodeOutputSignature({ seq, signature })
        seq++
      }
    } finally {
      if (this.#answers.get(name) === answer) this.#answers.delete(name)
    }
  }
}
