import { setTimeout as delay, setImmediate as turn } from 'node:timers/promises'
import type { Stream } from '@libp2p/interface'
import { messageOf, toError } from '../../base/thrown.js'
import type { Context } from '../context.js'
import { RequestError } from '../errors.js'
import type { Peer } from '../peers/link.js'
import type { Peers } from '../peers/peers.js'
import type { ScoreRule } from '../scores.js'
import { Deadline } from '../wire/deadline.js'
import { FrameReader } from '../wire/frames.js'
import { decodeRpc } from './gossip-frame.js'
import type { Intake } from './intake.js'

/** gossipsub answers IWANT with many messages in one frame, which its encoder bounds at 4 MiB. */
const MAX_GOSSIP_FRAME_BYTES = 5 * 1024 * 1024

/** After this much work the reader yields to the event loop. */
const TURN_MS = 5
/** A shorter pause is not worth a timer. */
const REST_MIN_MS = 2
/** The budget is checked again after this time, since the peer may have become a validator. */
const REST_MAX_MS = 500

export interface GossipReaderParts extends Context {
  peers: Peers
  intake: Intake
}

/** Reads one gossip stream with backpressure. gossipsub's own reader buffers everything and drops bad frames silently. */
export class GossipReader {
  readonly #parts: GossipReaderParts
  readonly #peer: Peer
  readonly #stream: Stream
  readonly #frames: FrameReader
  readonly #stopping = new AbortController()
  /** The size of a complete frame that is not processed yet. */
  #frameBytes = 0
  /** The cost of the frames since the reader last yielded. */
  #sinceTurnMs = 0
  /** False if the last charge has used up the peer's budget. */
  #hasTime = false
  /** gossipsub's work on the last frame, while it lasts. */
  #control: Promise<void> | null = null

  constructor(parts: GossipReaderParts, peer: Peer, stream: Stream) {
    this.#parts = parts
    this.#peer = peer
    this.#stream = stream
    this.#frames = new FrameReader(stream, (bytes) => {
      parts.peers.count(peer.publicKey, 'in', bytes)
      this.#reportUnread()
    })
  }

  /** Reads until the stream ends or `stop` is called. Data beyond the peer's budget stays with the peer. */
  async run(): Promise<void> {
    const deadline = new Deadline(Number.POSITIVE_INFINITY, this.#stopping.signal)
    try {
      await this.#readFrames(deadline)
    } catch (error) {
      if (error instanceof RequestError && (error.code === 'too-large' || error.code === 'bad-response')) {
        this.#penalise('oversized-message', `a gossip frame is too large: ${error.message}`)
        this.#stream.abort(error)
      } else this.#parts.log.debug({ err: toError(error), peer: this.#peer.publicKey }, 'a gossip stream broke off')
    } finally {
      this.#frames.detach()
      this.#parts.intake.unread.set(this.#stream, 0)
      deadline.clear()
    }
  }

  stop(): void {
    this.#stopping.abort(new Error('the peer has newer streams'))
  }

  async #readFrames(deadline: Deadline): Promise<void> {
    // The first frame waits too, so that opening new streams gains no time.
    while (this.#spend(0) === 0 || (await this.#rest())) {
      // Without yielding, buffered frames would block the event loop for the peer's whole burst.
      if (this.#sinceTurnMs > TURN_MS) {
        await turn()
        this.#sinceTurnMs = 0
      }
      const frame = await this.#frames.readBytes(MAX_GOSSIP_FRAME_BYTES, deadline, this.#takeAtOnce)
      if (frame === null) return
      this.#parts.intake.unread.set(this.#stream, 0)
      this.#frameBytes = frame.byteLength
      this.#reportUnread()
      await this.#control
      // Other peers may have spent a shared budget while the frame arrived.
      if (this.#spend(0) > 0 && !(await this.#rest())) return
      this.#take(frame)
      await this.#control
      this.#frameBytes = 0
      this.#reportUnread()
    }
  }

  /** Spares a validator's vote the way through promises. Returns false if the frame has to wait for its turn. */
  readonly #takeAtOnce = (frame: Uint8Array): boolean => {
    const isDue = this.#hasTime && this.#control === null && this.#sinceTurnMs <= TURN_MS
    if (!isDue || this.#stopping.signal.aborted || !this.#parts.members.isValidator(this.#peer.publicKey)) return false
    this.#take(frame)
    return true
  }

  #take(frame: Uint8Array): void {
    const startMs = performance.now()
    try {
      const rpc = decodeRpc(frame)
      const decodeMs = performance.now() - startMs
      const costMs = this.#parts.intake.take(this.#peer.publicKey, rpc, frame.byteLength)
      if (typeof costMs === 'number') return void this.#spend(decodeMs + costMs)
      this.#control = costMs.then((ms) => {
        this.#spend(decodeMs + ms)
        this.#control = null
      })
    } catch (error) {
      this.#penalise('garbage', `a gossip frame does not decode: ${messageOf(error)}`)
      this.#spend(performance.now() - startMs)
    }
  }

  /** Charges the time to the peer, and returns how many ms reading must pause. */
  #spend(ms: number): number {
    const restMs = this.#parts.intake.timeOf(this.#peer.publicKey).spend(ms)
    this.#sinceTurnMs += ms
    this.#hasTime = restMs < REST_MIN_MS
    return this.#hasTime ? 0 : restMs
  }

  /** Waits until the peer has time again. Returns false if the rest of the stream must be dropped. */
  async #rest(): Promise<boolean> {
    for (let ms = this.#spend(0); ms > 0; ms = this.#spend(0)) {
      // A paused stream buffers without emitting events.
      this.#reportUnread()
      await delay(Math.min(ms, REST_MAX_MS))
      const { status } = this.#stream
      if (status === 'aborted' || status === 'reset' || this.#stopping.signal.aborted || this.#isGone()) return false
    }
    return true
  }

  #reportUnread(): void {
    const isExempt = this.#parts.members.isValidator(this.#peer.publicKey)
    this.#parts.intake.unread.set(this.#stream, isExempt ? 0 : this.#frameBytes + this.#frames.bufferedBytes)
  }

  /** A peer is not penalised for frames that are read after it disconnected. */
  #penalise(rule: ScoreRule, detail: string): void {
    if (!this.#isGone()) this.#parts.peers.report(this.#peer.publicKey, rule, detail)
  }

  #isGone(): boolean {
    return this.#parts.peers.get(this.#peer.publicKey) !== this.#peer
  }
}
