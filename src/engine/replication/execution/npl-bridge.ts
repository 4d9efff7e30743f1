/**
 * The party line (NPL, HotPocket's "node party line") lets the contract instances on different validators exchange
 * messages while they execute the same ledger. This file is its network side: it signs, rate-limits and gossips the
 * local contract's messages, and verifies and delivers those of other validators.
 *
 * Each execution finishes with an end message, which tells the other instances that nothing more will come.
 * `party-line.ts` wires the bridge up, and `src/contract/party-line` orders the messages for the contract.
 */

import type { Logger } from 'pino'
import {
  CodecError,
  decodeNplPayload,
  decodeSignedNpl,
  encodeNplPayload,
  encodeSigned,
  isSignatureValid,
  LIMITS,
  SIGNING_DOMAINS,
  signPayload
} from '../../../base/codec/index.ts'
import type { Signer } from '../../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { TokenBucket } from '../../../base/util/rates/token-bucket.ts'
import { startWorkTimer } from '../../../base/util/rates/work-timer.ts'
import type { NplMessage, ReceivedNplMessage } from '../../../contract/index.ts'
import { type GossipValidation, PeerTimes } from '../../../network/index.ts'

export interface NplBridgeOptions {
  networkId: Hash
  signer: Signer
  log: Logger
  /** The last ledger. */
  tipSeq: () => number
  /** Only validators may send on the party line. */
  isValidator: (key: PublicKey) => boolean
  /** With `again`, the bytes are sent even if they were published before. */
  publish: (bytes: Uint8Array, again: boolean) => void
  /** The connected nodes outside the UNL. */
  observers: () => PublicKey[]
  repeatTo: (peer: PublicKey, bytes: Uint8Array) => void
  deliver: (message: ReceivedNplMessage) => void
}

/**
 * The sending rate stays well below what a peer accepts from one node (network.md), and leaves room for consensus.
 * Otherwise a talkative contract would get its node disconnected.
 */
const MESSAGES_PER_SECOND = 300
const MESSAGES_BURST = 1000
const BYTES_PER_SECOND = 8 * 1024 * 1024
const BYTES_BURST = 8 * 1024 * 1024
const DRAIN_MS = 5
/** The share of this node's time that one validator's relayed messages may take, and their burst. */
const RELAYED_SHARE = 0.05
const RELAYED_BURST_MS = 200
/** No contract runs for a ledger further than this from the tip. */
const LEDGERS_AROUND = 16
const HEARD_MAX = 65_536

export class NplBridge {
  readonly #options: NplBridgeOptions
  readonly #messages = new TokenBucket(MESSAGES_PER_SECOND, MESSAGES_BURST)
  readonly #bytes = new TokenBucket(BYTES_PER_SECOND, BYTES_BURST)
  /** The unsent messages of one ledger. The contract's own limit bounds the queue. */
  #queue: { bytes: Uint8Array; isEnd: boolean }[] = []
  /** The newest ledger of which something was sent. */
  #seq = 0
  #sent = 0
  /** The ledger whose end was last repeated to the observers. */
  #repeatedSeq: number | null = null
  #timer: NodeJS.Timeout | null = null
  /** The time spent on each author whose messages are relayed. */
  readonly #relayed = new PeerTimes({ most: RELAYED_SHARE }, RELAYED_BURST_MS, LIMITS.validators)
  /** The accepted messages. A replay of one is neither verified again nor charged to its author. */
  readonly #heard = new BoundedMap<string, true>(HEARD_MAX)

  constructor(options: NplBridgeOptions) {
    this.#options = options
  }

  /** @param to the one node that still needs this end message */
  send(message: NplMessage, to?: PublicKey): void {
    const { networkId, signer, isValidator } = this.#options
    if (!isValidator(signer.publicKey)) return
    const { seq, lcl, ordinal } = message
    const payload = encodeNplPayload({ networkId, seq, lcl, ordinal, data: message.end ? null : message.data })
    const bytes = encodeSigned(signPayload(SIGNING_DOMAINS.npl, payload, signer))
    if (to !== undefined) {
      this.#repeatEnd(seq, bytes, to)
      return
    }
    // The unsent messages of an earlier ledger are stale.
    if (seq > this.#seq) this.#clear()
    this.#seq = Math.max(seq, this.#seq)
    this.#queue.push({ bytes, isEnd: message.end === true })
    this.#drain()
  }

  stop(): void {
    this.#clear()
  }

  #repeatEnd(seq: number, bytes: Uint8Array, to: PublicKey): void {
    const { repeatTo, observers } = this.#options
    // The end is still queued for all nodes. Sent ahead of the messages, it would make them look lost.
    if (seq === this.#seq && this.#queue.length > 0) return
    repeatTo(to, bytes)
    // An observer's contract waits for the end as well, but cannot ask for it.
    if (seq !== this.#repeatedSeq) for (const observer of observers()) repeatTo(observer, bytes)
    this.#repeatedSeq = seq
  }

  #clear(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    this.#queue = []
    this.#sent = 0
  }

  #drain(): void {
    if (this.#timer !== null) return
    for (let next = this.#queue[this.#sent]; next !== undefined; next = this.#queue[this.#sent]) {
      // Both buckets are charged or neither, because tokens taken for a waiting message would be lost.
      if (this.#messages.left === 0 || !this.#bytes.take(next.bytes.length)) break
      this.#messages.take()
      // A repeated execution may end with the same bytes.
      this.#options.publish(next.bytes, next.isEnd)
      this.#sent += 1
    }
    if (this.#sent === this.#queue.length) {
      this.#clear()
      return
    }
    this.#timer = setTimeout(() => {
      this.#timer = null
      this.#drain()
    }, DRAIN_MS)
  }

  receive(bytes: Uint8Array, from: PublicKey): GossipValidation {
    const { networkId, signer, isValidator, tipSeq, deliver, log } = this.#options
    const workMs = startWorkTimer()
    try {
      const signed = decodeSignedNpl(bytes)
      if (signed.key === signer.publicKey || !isValidator(signed.key)) return 'ignore'
      const { seq, lcl, ordinal, data, ...payload } = decodeNplPayload(signed.payload)
      const name = `${signed.key} ${seq} ${lcl} ${data === null ? 'end' : ordinal}`
      const isRepeated = this.#heard.has(name)
      if (Math.abs(seq - tipSeq()) > LEDGERS_AROUND || (isRepeated && data !== null)) return 'ignore'
      const time = signed.key === from || isRepeated ? null : this.#relayed.of(signed.key)
      if (time?.isSpent) return 'ignore'
      if (payload.networkId !== networkId || !isSignatureValid(SIGNING_DOMAINS.npl, signed)) return 'reject'
      this.#heard.set(name, true)
      const sender = signed.key
      deliver(data === null ? { sender, seq, lcl, ordinal, end: true } : { sender, seq, lcl, ordinal, data })
      // The author is charged only after the signature check, because anybody can forge a name.
      time?.spend(workMs())
      // Only the author's own peers wait for the end of a contract that has sent nothing.
      if (data === null && ordinal === 0 && sender === from) return 'ignore'
      return time === null ? 'accept' : 'uncharged'
    } catch (error) {
      if (!(error instanceof CodecError)) throw error
      log.debug(`party line message from ${from} refused: ${error.message}`)
      return 'reject'
    }
  }
}
