/**
 * The client side of request/response between peers. Each request opens its own stream and sends one message at once, so
 * it takes one round trip. The answer is a series of messages, and then an end or error frame. Every phase has a timeout,
 * and a malformed or oversized answer lowers the peer's score. protocols/network.md has the wire format.
 */

import type { Connection, Stream } from '@libp2p/interface'
import { Failure } from '../../base/codec/pb/network.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { isRequestErrorCode, RequestError } from '../errors.ts'
import { OptimisticStream } from '../patches/optimistic-stream.ts'
import { slackOf } from '../peers/delay.ts'
import { Deadline } from '../wire/deadline.ts'
import { printable } from '../wire/decode.ts'
import { FRAME_END, FRAME_ERROR, FRAME_MESSAGE, type Frame, type FrameReader, finishStream } from '../wire/frames.ts'
import { MAX_STREAMS, MAX_WORDS, protocolId, type RequestParts, sendFrame } from './shared.ts'

export interface RequestOptions {
  version?: number
  timeouts?: {
    /** Until the peer has accepted the protocol. */
    dialMs?: number
    /** From then to the first message of the answer. */
    firstByteMs?: number
    /** The longest silence after the first message. */
    silenceMs?: number
    /** The whole request, unless its answer is still arriving at pace. A streamed answer has no limit by default. */
    totalMs?: number
    /** The most that a slow link adds to each of these, for a caller who had better ask another peer. */
    slackMaxMs?: number
  }
  /** The limit for each message of the answer. */
  maxResponseBytes?: number
  signal?: AbortSignal
  /** Called whenever a part of the answer has come: a large message may take long. */
  onBytes?: (count: number) => void
}

/** A larger request waits until its protocol is accepted, because a peer buffers little before then. */
const EARLY_BYTES = 64 * 1024
const TOO_MANY = 'too many requests are open'

/** Starts the deadline of one phase of a request. */
type Step = (timeoutMs: number) => Deadline

export class RequestClient {
  readonly #parts: RequestParts
  /** The protocols that the peer has accepted on each connection. */
  readonly #accepted = new WeakMap<Connection, Set<string>>()

  constructor(parts: RequestParts) {
    this.#parts = parts
  }

  /** Sends a request whose answer is a single message. Throws RequestError. */
  async request(peer: PublicKey, name: string, body: Uint8Array, options: RequestOptions = {}): Promise<Uint8Array> {
    let answer: Uint8Array | null = null
    const totalMs = options.timeouts?.totalMs ?? this.#parts.limits.totalTimeoutMs
    for await (const message of this.requestStream(peer, name, body, {
      ...options,
      timeouts: { ...options.timeouts, totalMs }
    })) {
      if (answer !== null) throw new RequestError('bad-response', 'the peer sent more than one message')
      answer = message
    }
    if (answer === null) throw new RequestError('bad-response', 'the peer sent an empty answer')
    return answer
  }

  /**
   * Streams the answer with backpressure; leaving the loop ends the request. If the connection breaks before the first
   * message, the request is retried once on the peer's other connection. Throws RequestError.
   */
  async *requestStream(
    peer: PublicKey,
    name: string,
    body: Uint8Array,
    options: RequestOptions = {}
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const connection = this.#parts.peers.connectionOf(peer)
    let isAnswered = false
    try {
      for await (const message of this.#requestOnce(peer, name, body, options)) {
        isAnswered = true
        yield message
      }
      return
    } catch (error) {
      const next = this.#parts.peers.connectionOf(peer)
      const isBroken = error instanceof RequestError && error.code === 'closed' && connection?.status !== 'open'
      if (!isBroken || isAnswered || next === null || next === connection || options.signal?.aborted === true) {
        throw error
      }
    }
    yield* this.#requestOnce(peer, name, body, options)
  }

  async *#requestOnce(
    peer: PublicKey,
    name: string,
    body: Uint8Array,
    options: RequestOptions
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const { limits } = this.#parts
    const { timeouts = {} } = options
    const slackMs = () =>
      Math.min(slackOf(this.#parts.peers.get(peer)), timeouts.slackMaxMs ?? Number.POSITIVE_INFINITY)
    const whole = new Deadline(timeouts.totalMs ?? Number.POSITIVE_INFINITY, options.signal).allowing(slackMs)
    const step: Step = (ms) => new Deadline(ms, whole.signal).allowing(slackMs)
    const opening = new Deadline(timeouts.dialMs ?? limits.dialTimeoutMs, whole.signal, true).allowing(slackMs)
    let stream: Stream | null = null
    let finished = false
    try {
      const protocol = protocolId(this.#parts, name, options.version ?? 1)
      const connection = this.#connectionFor(peer, protocol)
      // Bytes count as they arrive. On a slow link a large message delays pings, and the peer would seem silent.
      const opened = await OptimisticStream.open(connection, protocol, opening.signal, (bytes) => {
        this.#parts.peers.count(peer, 'in', bytes)
        whole.earn(bytes)
        options.onBytes?.(bytes)
      })
      stream = opened.stream
      const confirmed = opened.confirm(opening)
      if (body.byteLength > EARLY_BYTES || this.#mayLoseRefusal(connection, protocol)) await confirmed
      this.#sendRequest(stream, peer, body, whole.signal).catch(() => {})
      await confirmed
      opening.clear()
      this.#accepted.getOrInsertComputed(connection, () => new Set()).add(protocol)
      let waitMs = timeouts.firstByteMs ?? limits.firstByteTimeoutMs
      while (true) {
        const maxBytes = options.maxResponseBytes ?? limits.maxResponseBytes
        const frame = await this.#readAnswer(opened.reader, maxBytes, waitMs, step)
        if (frame.kind === FRAME_END) break
        yield frame.body
        waitMs = timeouts.silenceMs ?? limits.stallTimeoutMs
      }
      finished = true
    } catch (error) {
      const failure = toRequestError(error, whole, opening)
      const isWrong = (failure.code === 'bad-response' || failure.code === 'too-large') && failure.cause !== REMOTE
      if (isWrong) this.#parts.peers.report(peer, 'wrong-answer', `${name}: ${failure.message}`)
      throw failure
    } finally {
      opening.clear()
      whole.clear()
      if (stream !== null) {
        if (finished) void finishStream(stream)
        else stream.abort(new Error('the request was given up'))
      }
    }
  }

  /**
   * A peer that lacks the protocol refuses it, and closes the stream when the request follows. On WebRTC, that close can
   * overtake the refusal, which callers need in order to fall back to an older version.
   */
  #mayLoseRefusal(connection: Connection, protocol: string): boolean {
    return connection.multiplexer === '/webrtc' && !this.#accepted.get(connection)?.has(protocol)
  }

  #connectionFor(peer: PublicKey, protocol: string): Connection {
    const connection = this.#parts.peers.connectionOf(peer)
    if (connection === null) throw new RequestError('not-connected', `peer ${peer.slice(0, 16)} is not connected`)
    const open = connection.streams.filter((stream) => stream.direction === 'outbound' && stream.protocol === protocol)
    if (open.length >= MAX_STREAMS) throw new RequestError('rate-limited', TOO_MANY)
    return connection
  }

  async #sendRequest(stream: Stream, peer: PublicKey, body: Uint8Array, signal: AbortSignal): Promise<void> {
    await sendFrame(this.#parts, stream, peer, FRAME_MESSAGE, body, signal)
    await stream.close({ signal })
  }

  async #readAnswer(reader: FrameReader, maxBytes: number, waitMs: number, step: Step): Promise<Frame> {
    using deadline = step(waitMs)
    try {
      const frame = await reader.read(maxBytes, deadline)
      if (frame === null) throw new RequestError('closed', 'the peer ended the stream before its answer was complete')
      if (frame.kind === FRAME_ERROR) throw decodeFailure(frame.body)
      if (frame.kind !== FRAME_MESSAGE && frame.kind !== FRAME_END) {
        throw new RequestError('bad-response', `the peer sent a frame of the unknown kind ${frame.kind}`)
      }
      return frame
    } catch (error) {
      if (deadline.timedOut) throw new RequestError('timeout', `no answer in ${waitMs} ms`, error)
      throw error
    }
  }
}

/** Marks an error that the peer reported in an error frame. It is not penalised, whatever the code. */
const REMOTE = Symbol('reported by the peer')

function decodeFailure(body: Uint8Array): RequestError {
  try {
    const { code, message } = Failure.decode(body)
    const words = printable(message, MAX_WORDS)
    return new RequestError(isRequestErrorCode(code) ? code : 'failed', words, REMOTE)
  } catch (error) {
    return new RequestError('bad-response', 'the peer sent an error that does not decode', error)
  }
}

function toRequestError(error: unknown, whole: Deadline, opening: Deadline): RequestError {
  if (whole.timedOut) return new RequestError('timeout', 'the request took too long', error)
  if (opening.timedOut) return new RequestError('timeout', 'the stream was not opened in time', error)
  if (error instanceof RequestError) return error
  if (error instanceof Error && error.name.startsWith('TooMany'))
    return new RequestError('rate-limited', TOO_MANY, error)
  if (whole.signal.aborted) return new RequestError('closed', 'the request was given up', error)
  return new RequestError('closed', error instanceof Error ? error.message : 'the stream failed', error)
}
