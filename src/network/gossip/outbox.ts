/**
 * The sending side of gossip for one peer. It owns the outbound stream, queues frames by priority while that stream is
 * congested (gossip-order.ts), resets it if the peer reads too slowly, and can move to another connection without
 * losing queued frames.
 */

import type { Connection, Stream } from '@libp2p/interface'
import { toError } from '../../base/util/thrown.ts'
import { STREAM_OPEN_MS } from '../limits.ts'
import type { Topic } from '../types.ts'
import type { Chunk } from '../wire/chunks.ts'
import { withDeadline } from '../wire/deadline.ts'
import { encodeSubscriptions, withLength } from './gossip-frame.ts'
import { SendQueue } from './gossip-order.ts'

export interface OutboxOptions {
  protocols: string[]
  topics: Record<Topic, string>
  /** With more unsent bytes than this, the stream is reset. */
  maxBytes: number
  onSend(bytes: number): void
  /** True while the peer must get no frame. */
  isMuted?(): boolean
}

/** One peer's outbound gossip stream, and the frames that wait for it. */
export class PeerOutbox {
  readonly #options: OutboxOptions
  readonly #queue: SendQueue
  #open: { stream: Stream; connection: Connection } | null = null
  #opening: Connection | null = null
  /** The last frame given to the stream, which may still hold a part of it. */
  #writing: Chunk | null = null

  constructor(options: OutboxOptions) {
    this.#options = options
    this.#queue = new SendQueue(options.topics.npl)
  }

  /** Null while no stream is open. */
  get connection(): Connection | null {
    return this.#open?.connection ?? null
  }

  get unsentBytes(): number {
    return this.#queue.bytes + (this.#open?.stream.writeBufferLength ?? 0)
  }

  get unsentFrames(): Chunk[] {
    const { frames } = this.#queue
    return this.#writing !== null && this.unsentBytes > this.#queue.bytes ? [this.#writing, ...frames] : frames
  }

  /** Sends further frames over this connection while an old stream drains. Throws if the old stream has to stay in use. */
  async use(connection: Connection): Promise<void> {
    if (connection === (this.#opening ?? this.connection)) return
    this.#opening = connection
    try {
      const { protocols } = this.#options
      const stream = await withDeadline(STREAM_OPEN_MS, undefined, (signal) =>
        connection.newStream(protocols, { signal })
      )
      if (this.#opening === connection) this.#adopt(stream, connection)
      else stream.abort(new Error('the peer has a newer connection'))
    } finally {
      if (this.#opening === connection) this.#opening = null
    }
  }

  /** Returns false if no stream is open, or the peer is muted. The frame is then dropped. */
  send(frame: Chunk): boolean {
    if (this.#open === null || this.#options.isMuted?.()) return false
    this.#options.onSend(frame.byteLength)
    if (this.unsentBytes === 0) this.#write(frame)
    else this.#queue.push(frame)
    if (this.unsentBytes > this.#options.maxBytes) this.abort(new Error('the peer reads its gossip too slowly'))
    return true
  }

  abort(reason: Error): void {
    this.#release()?.abort(reason)
  }

  close(): void {
    this.#opening = null
    end(this.#release())
  }

  #adopt(stream: Stream, connection: Connection): void {
    // The peer may have restarted, so every stream begins with the subscriptions.
    stream.send(withLength(encodeSubscriptions(Object.values(this.#options.topics))))
    // The stream writes out its own buffer first, in a microtask.
    stream.addEventListener('drain', () => queueMicrotask(() => this.#writeQueued()))
    stream.addEventListener('close', () => this.#open?.stream === stream && this.#release())
    end(this.#open?.stream)
    this.#open = { stream, connection }
    this.#writeQueued()
  }

  /** Gives the stream a frame only when it has written the one before, since nothing overtakes in its buffer. */
  #writeQueued(): void {
    while (this.#open?.stream.writeBufferLength === 0) {
      const frame = this.#queue.shift()
      if (frame === undefined) return
      this.#write(frame)
    }
  }

  #write(frame: Chunk): void {
    this.#writing = frame
    try {
      this.#open?.stream.send(frame)
    } catch (error) {
      this.abort(toError(error))
    }
  }

  #release(): Stream | undefined {
    const stream = this.#open?.stream
    this.#open = null
    this.#writing = null
    this.#queue.clear()
    return stream
  }
}

function end(stream: Stream | undefined): void {
  stream?.close().catch((error: unknown) => stream.abort(toError(error)))
}
