/**
 * The read loop of one inbound gossip stream. It splits each frame, hands the parts to intake.ts, and charges their
 * cost to the sender's budget of CPU time. When the budget is spent it stops reading, so backpressure slows a flooding
 * peer without dropping its messages or delaying those of others.
 */

import { setTimeout as delay, setImmediate as turn } from 'node:timers/promises'
import type { Stream } from '@libp2p/interface'
import { startWorkTimer } from '../../base/util/rates/work-timer.ts'
import { messageOf, toError } from '../../base/util/thrown.ts'
import type { Context } from '../context.ts'
import { RequestError } from '../errors.ts'
import type { Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import type { ScoreRule } from '../scores.ts'
import { Deadline } from '../wire/deadline.ts'
import { FrameReader } from '../wire/frames.ts'
import { type FramePart, MAX_FRAME_BYTES, splitFrame } from './gossip-frame.ts'
import type { Intake } from './intake.ts'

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

/** Reads one inbound gossip stream no faster than the peer's share of time allows. */
export class GossipReader {
  readonly #parts: GossipReaderParts
  readonly #peer: Peer
  readonly #stream: Stream
  readonly #frames: FrameReader
  /** The size of a complete frame that is not processed yet. */
  #frameBytes = 0
  /** The cost of the frames since the reader last yielded. */
  #sinceTurnMs = 0

  constructor(parts: GossipReaderParts, peer: Peer, stream: Stream) {
    this.#parts = parts
    this.#peer = peer
    this.#stream = stream
    this.#frames = new FrameReader(stream, (bytes) => {
      parts.peers.count(peer.publicKey, 'in', bytes)
      this.#reportUnread()
    })
  }

  /** Reads until the stream ends or is aborted. Data beyond the peer's budget stays with the peer. */
  async run(): Promise<void> {
    const stream = this.#stream
    const deadline = new Deadline(Number.POSITIVE_INFINITY)
    try {
      await this.#readFrames(deadline)
      await stream.close()
    } catch (error) {
      if (error instanceof RequestError && (error.code === 'too-large' || error.code === 'bad-response')) {
        this.#penalise('oversized-message', `a gossip frame is too large: ${error.message}`)
      } else this.#parts.log.debug({ err: toError(error), peer: this.#peer.publicKey }, 'a gossip stream broke off')
      stream.abort(toError(error))
    } finally {
      this.#frames.detach()
      this.#parts.intake.unread.set(stream, 0)
      deadline.clear()
    }
  }

  async #readFrames(deadline: Deadline): Promise<void> {
    const { intake } = this.#parts
    // The first frame waits too, so that opening new streams gains no time.
    if (this.#mustWaitAfter(0)) await this.#wait()
    for (;;) {
      const frame = await this.#frames.readBytes(MAX_FRAME_BYTES, deadline)
      if (frame === null) return
      intake.unread.set(this.#stream, 0)
      this.#frameBytes = frame.byteLength
      this.#reportUnread()
      // Other peers may have spent a shared budget while the frame arrived.
      if (this.#mustWaitAfter(0)) await this.#wait()
      const workMs = startWorkTimer()
      const parts = this.#split(frame)
      let costMs = workMs()
      for (const part of parts) {
        if (part !== parts[0]) {
          if (this.#mustWaitAfter(costMs)) await this.#wait()
          costMs = 0
        }
        costMs += await intake.take(this.#peer.publicKey, part)
      }
      this.#frameBytes = 0
      this.#reportUnread()
      if (this.#mustWaitAfter(costMs)) await this.#wait()
    }
  }

  #split(frame: Uint8Array): FramePart[] {
    try {
      return splitFrame(frame)
    } catch (error) {
      this.#penalise('garbage', `a gossip frame does not decode: ${messageOf(error)}`)
      return []
    }
  }

  /** Charges the time to the peer, and returns how many ms reading must pause. */
  #spend(ms: number): number {
    const restMs = this.#parts.intake.timeOf(this.#peer.publicKey).spend(ms)
    this.#sinceTurnMs += ms
    return restMs < REST_MIN_MS ? 0 : restMs
  }

  #mustWaitAfter(costMs: number): boolean {
    return this.#spend(costMs) > 0 || this.#sinceTurnMs > TURN_MS
  }

  /** Waits until the peer has time again. Throws if the rest of the stream must be dropped. */
  async #wait(): Promise<void> {
    // Without yielding, buffered frames would block the event loop for the peer's whole burst.
    await turn()
    this.#sinceTurnMs = 0
    for (let ms = this.#spend(0); ms > 0; ms = this.#spend(0)) {
      // A paused stream buffers without emitting events.
      this.#reportUnread()
      await delay(Math.min(ms, REST_MAX_MS))
      const { status } = this.#stream
      if (status === 'aborted' || status === 'reset' || this.#isGone()) throw new Error('the stream ended unread')
    }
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
