/**
 * Receives one validator's stream of output signatures, directly or through a relaying peer, and keeps the recent ones
 * by ledger. It reconnects for as long as the signatures are wanted. They are not verified here: `OutputQueue` does
 * that when it uses one.
 */

import type { Logger } from 'pino'
import { CodecError } from '../../../base/codec/index.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { BoundedMap, Changes } from '../../../base/util/collections/index.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { type Network, RequestError } from '../../../network/index.ts'
import {
  decodeOutputSignature,
  encodeSignaturesRequest,
  KEPT_LEDGERS,
  MESSAGE_BYTES,
  SERVICE,
  type SignatureSource,
  STREAM_MS
} from './wire.ts'

const RETRY_MS = 1000
const TIMEOUT_MS = STREAM_MS + 10_000
const TIMEOUTS = { firstByteMs: TIMEOUT_MS, silenceMs: TIMEOUT_MS, totalMs: TIMEOUT_MS }

export interface SignatureFeedOptions {
  validator: PublicKey
  network: Pick<Network, 'requestStream' | 'report'>
  /** This node's own signatures, which show how far its execution has come. */
  own: Pick<SignatureSource, 'newest' | 'changes'>
  isWanted(): boolean
  /** The validator itself, a peer that reaches it, or null. */
  choosePeer(): PublicKey | null
  onChange(): void
  signal: AbortSignal
  log: Logger
}

export class SignatureFeed implements SignatureSource {
  readonly changes = new Changes()
  readonly #options: SignatureFeedOptions
  readonly #signatures = new BoundedMap<number, Uint8Array>(KEPT_LEDGERS)
  #newest = 0
  #peer: PublicKey | null = null
  #isRunning = false

  constructor(options: SignatureFeedOptions) {
    this.#options = options
  }

  get newest(): number {
    return this.#newest
  }

  get isLive(): boolean {
    return this.#peer !== null
  }

  get isRelayed(): boolean {
    return this.isLive && this.#peer !== this.#options.validator
  }

  signatureOf(seq: number): Uint8Array | null {
    return this.#signatures.get(seq) ?? null
  }

  /** Starts the feed at ledger `from`, unless it runs already. */
  start(from: number): void {
    if (this.#isRunning) return
    this.#isRunning = true
    this.#newest = Math.max(this.#newest, from - 1)
    void this.#run()
  }

  async #run(): Promise<void> {
    const { validator, network, isWanted, choosePeer, signal, log } = this.#options
    while (!signal.aborted && isWanted()) {
      let retryAtMs = performance.now() + RETRY_MS
      const peer = choosePeer()
      this.#peer = peer
      try {
        if (peer !== null) await this.#follow(peer)
      } catch (error) {
        if (error instanceof CodecError && peer !== null) network.report(peer, 'wrong-answer', error.message)
        // Asking again soon does not help with a peer that lacks the protocol.
        if (error instanceof RequestError && error.code === 'unsupported') retryAtMs += STREAM_MS
        log.debug(`output signatures of ${validator} do not come: ${messageOf(error)}`)
      }
      // A stream that has lasted is renewed without a gap, in which outputs would go without this signature.
      if (performance.now() >= retryAtMs || signal.aborted) continue
      this.#peer = null
      this.#changed()
      await this.changes.next(retryAtMs)
    }
    this.#peer = null
    this.#isRunning = false
    this.#changed()
  }

  async #follow(peer: PublicKey): Promise<void> {
    const { validator, network, own, signal } = this.#options
    const request = encodeSignaturesRequest({ validator, from: this.#newest + 1 })
    const options = { maxResponseBytes: MESSAGE_BYTES, timeouts: TIMEOUTS, signal }
    const endMs = performance.now() + TIMEOUT_MS
    for await (const bytes of network.requestStream(peer, SERVICE, request, options)) {
      const { seq, signature } = decodeOutputSignature(bytes)
      if (seq <= this.#newest) throw new CodecError('malformed', 'output signatures: ledgers do not ascend')
      // Signatures far ahead would evict those that are needed next. The wait also stops a flood.
      while (seq > own.newest + KEPT_LEDGERS / 2) if (signal.aborted || !(await own.changes.next(endMs))) return
      this.#signatures.set(seq, signature)
      this.#newest = seq
      this.#changed()
    }
  }

  #changed(): void {
    this.changes.notify()
    this.#options.onChange()
  }
}
