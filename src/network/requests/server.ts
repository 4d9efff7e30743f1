/**
 * The server side of request/response between peers. Other parts of the node register a handler for each protocol, and
 * this file protects them from abuse. Before a handler runs, the peer must have passed the hello handshake, be within
 * its limits on rate and concurrency, and have CPU time left in its budget (../fairness/time-sharing.ts). The handler's
 * messages are then streamed with backpressure, and its errors become error frames.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Connection, Stream } from '@libp2p/interface'
import { Failure } from '../../base/codec/pb/network.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { Counts } from '../../base/util/collections/index.ts'
import { PeerRates } from '../../base/util/rates/peer-rates.ts'
import type { TimeShare } from '../../base/util/rates/time-share.ts'
import { KeyedSemaphore, Semaphore } from '../../base/util/semaphore.ts'
import { toError } from '../../base/util/thrown.ts'
import { RequestError } from '../errors.ts'
import { slackOf } from '../peers/delay.ts'
import { Deadline, raceAbort } from '../wire/deadline.ts'
import { FRAME_END, FRAME_ERROR, FRAME_MESSAGE, FrameReader, finishStream } from '../wire/frames.ts'
import { MAX_STREAMS, MAX_WORDS, protocolId, type RequestParts, sendFrame } from './shared.ts'

/**
 * Answers with one message or a stream of them. To decline, it throws RequestError 'refused', whose text the peer gets.
 */
export type RequestHandler = (
  request: Uint8Array,
  from: PublicKey,
  signal: AbortSignal
) => Promise<Uint8Array> | AsyncIterable<Uint8Array>

export interface HandlerOptions {
  maxRequestBytes?: number
  /** The limit for each message of the answer. */
  maxResponseBytes?: number
  /** The rate limit for each peer. */
  rateLimit?: { perSecond: number; burst: number }
  /** Time the handler may take for each message of its answer. */
  handlerTimeoutMs?: number
  /**
   * Limits concurrent answers that take much memory: for one peer, and for all observers together. Further requests
   * wait.
   */
  parallel?: { perPeer: number; observers: number }
  /** Also answers a peer that is held: see `LocalNode.isHeld`. */
  isForHeld?: boolean
}

interface Registration extends Required<Omit<HandlerOptions, 'rateLimit'>> {
  protocol: string
  handler: RequestHandler
  rates: PeerRates
  perPeer: KeyedSemaphore<PublicKey>
  observers: Semaphore
}

/** A peer that reads very slowly loses its permit after this time, once another request waits for it. */
const PERMIT_TIMEOUT_MS = 180_000
const PERMIT_CHECK_MS = 1000
/** A shorter pause is not worth a timer. After the longest pause the budget is checked again. */
const REST_MIN_MS = 2
const REST_MAX_MS = 100
/** The fixed cost of opening, negotiating and closing a stream. */
const STREAM_MS = 1
/** The extra cost of an answer that was throttled. */
const WAKE_MS = 0.5
/** A closing connection is closed within this time after its streams. */
const CLOSING_MS = 200
/** The peer knows by these words that it is held. */
export const HELD = 'this node was restored, and serves you again once a validator has run `hp-p2p peers admit` for you'

export class RequestServer {
  readonly #parts: RequestParts
  readonly #protocols = new Set<string>()
  readonly #active = new Counts<PublicKey>()
  /** Throttled answers queue first by peer, then by budget. */
  readonly #throttled = new KeyedSemaphore<PublicKey | TimeShare>(1)

  constructor(parts: RequestParts) {
    this.#parts = parts
  }

  /** Registers a protocol's handler, and returns a function that removes it. Throws if the protocol has one already. */
  async handle(
    name: string,
    version: number,
    options: HandlerOptions,
    handler: RequestHandler
  ): Promise<() => Promise<void>> {
    const { limits } = this.#parts
    const protocol = protocolId(this.#parts, name, version)
    const rateLimit = options.rateLimit ?? { perSecond: limits.requestsPerSecond, burst: limits.requestsBurst }
    const parallel = options.parallel ?? { perPeer: Number.POSITIVE_INFINITY, observers: Number.POSITIVE_INFINITY }
    const registration: Registration = {
      protocol,
      handler,
      maxRequestBytes: options.maxRequestBytes ?? limits.maxRequestBytes,
      maxResponseBytes: options.maxResponseBytes ?? limits.maxResponseBytes,
      handlerTimeoutMs: options.handlerTimeoutMs ?? limits.handlerTimeoutMs,
      isForHeld: options.isForHeld ?? false,
      parallel,
      rates: new PeerRates(rateLimit, limits.maxKnownPeers),
      perPeer: new KeyedSemaphore(parallel.perPeer),
      observers: new Semaphore(parallel.observers)
    }
    if (this.#protocols.has(protocol)) throw new Error(`${protocol} is served already`)
    this.#protocols.add(protocol)
    const { node } = this.#parts.endpoint
    const streams = { maxInboundStreams: MAX_STREAMS, maxOutboundStreams: MAX_STREAMS }
    await node.handle(protocol, (stream, connection) => this.#accept(registration, stream, connection), streams)
    return async () => {
      if (this.#protocols.delete(protocol)) await node.unhandle(protocol)
    }
  }

  #accept(registration: Registration, stream: Stream, connection: Connection): void {
    const work = this.#serve(registration, stream, connection).catch((error: unknown) => {
      this.#parts.log.debug({ err: error, protocol: registration.protocol }, 'a request was not answered')
      stream.abort(toError(error))
    })
    this.#parts.tasks.run(work)
  }

  async #serve(registration: Registration, stream: Stream, connection: Connection): Promise<void> {
    const { log, limits } = this.#parts
    const ended = new AbortController()
    stream.addEventListener('close', () => ended.abort(new RequestError('closed', 'the peer closed')), { once: true })
    const reader = new FrameReader(stream)
    // Nothing is read until the peer has passed hello and the limits.
    stream.pause()
    const peer = await this.#parts.peers.admit(connection)
    if (peer === null) throw new RequestError('refused', 'the peer has not passed hello')
    this.#active.add(peer, 1)
    const onStop = (): void => ended.abort(this.#parts.tasks.signal.reason)
    this.#parts.tasks.signal.addEventListener('abort', onStop, { once: true })
    if (this.#parts.tasks.signal.aborted) onStop()
    try {
      if (!registration.rates.take(peer)) {
        this.#parts.peers.report(peer, 'request-flood', registration.protocol)
        throw new RequestError('rate-limited', 'too many requests; wait and ask again')
      }
      if (this.#active.of(peer) > limits.maxParallelRequestsPerPeer) {
        throw new RequestError('rate-limited', 'too many requests at one time; wait and ask again')
      }
      if (!registration.isForHeld && this.#parts.options.node.isHeld?.(peer)) throw new RequestError('refused', HELD)
      this.#parts.time.answerTime(peer)?.spend(STREAM_MS)
      await this.#awaitTime(peer, ended.signal)
      const request = await this.#readRequest(registration, { connection, reader }, peer, ended.signal)
      await this.#answerWithPermit(registration, stream, peer, request, ended.signal)
      await sendFrame(this.#parts, stream, peer, FRAME_END, new Uint8Array(), ended.signal)
    } catch (error) {
      if (ended.signal.aborted) throw error
      const failure = error instanceof RequestError ? error : new RequestError('failed', 'the peer could not answer')
      if (failure.code === 'failed')
        log.warn({ err: error, protocol: registration.protocol }, 'a request handler failed')
      const body = Failure.encode({ code: failure.code, message: failure.message.slice(0, MAX_WORDS) })
      await sendFrame(this.#parts, stream, peer, FRAME_ERROR, body, ended.signal)
      // The stream of an unread request must resume for its end to be seen.
      if (stream.readStatus === 'paused') stream.resume()
    } finally {
      this.#parts.tasks.signal.removeEventListener('abort', onStop)
      this.#active.add(peer, -1)
    }
    await finishStream(stream)
  }

  async #readRequest(
    registration: Registration,
    { connection, reader }: { connection: Connection; reader: FrameReader },
    peer: PublicKey,
    signal: AbortSignal
  ): Promise<Uint8Array> {
    // The deadline is fixed, so that a peer that trickles bytes cannot hold a slot for ever.
    using deadline = new Deadline(this.#parts.limits.firstByteTimeoutMs, signal, true)
    deadline.allowing(() => slackOf(this.#parts.peers.get(peer)))
    try {
      const frame = await reader.read(registration.maxRequestBytes, deadline)
      if (frame === null && (await isClosing(connection))) throw new RequestError('closed', 'the peer is gone')
      if (frame === null || frame.kind !== FRAME_MESSAGE) {
        this.#parts.peers.report(peer, 'bad-request', `${registration.protocol}: no request in the stream`)
        throw new RequestError('refused', 'the stream held no request')
      }
      this.#parts.peers.count(peer, 'in', frame.body.byteLength)
      return frame.body
    } catch (error) {
      if (deadline.timedOut) throw new RequestError('timeout', 'the request did not arrive in time', error)
      if (error instanceof RequestError && error.code === 'too-large') {
        this.#parts.peers.report(peer, 'oversized-request', error.message)
        const { maxRequestBytes } = registration
        throw new RequestError('too-large', `a request may have ${maxRequestBytes} bytes`, error)
      }
      if (error instanceof RequestError && error.code === 'bad-response') {
        this.#parts.peers.report(peer, 'garbage', `${registration.protocol}: ${error.message}`)
        throw new RequestError('refused', 'the request is not a frame', error)
      }
      throw error
    }
  }

  async #answerWithPermit(
    registration: Registration,
    stream: Stream,
    peer: PublicKey,
    request: Uint8Array,
    signal: AbortSignal
  ): Promise<void> {
    if (registration.parallel.perPeer === Number.POSITIVE_INFINITY) {
      return await this.#answer(registration, stream, peer, request, signal)
    }
    const deadline = new Deadline(PERMIT_TIMEOUT_MS, signal, true)
    const dueMs = activeNow() + PERMIT_TIMEOUT_MS
    const shared = this.#parts.members.isValidator(peer) ? null : registration.observers
    const ends: (() => void)[] = []
    try {
      ends.push(await registration.perPeer.take(peer, deadline.signal))
      if (shared !== null) ends.push(await shared.take(deadline.signal))
      // `sendFrame` still ends an answer that stalls.
      deadline.allowing(() => (shared?.hasWaiters ? 0 : activeNow() - dueMs + PERMIT_CHECK_MS))
      await this.#answer(registration, stream, peer, request, deadline.signal)
    } catch (error) {
      if (deadline.timedOut) throw new RequestError('timeout', 'the answer was not taken in time', error)
      throw error
    } finally {
      deadline.clear()
      for (const end of ends) end()
    }
  }

  async #answer(
    registration: Registration,
    stream: Stream,
    peer: PublicKey,
    request: Uint8Array,
    signal: AbortSignal
  ): Promise<void> {
    const { handlerTimeoutMs, maxResponseBytes } = registration
    const controller = new AbortController()
    const onEnd = (): void => controller.abort(signal.reason)
    signal.addEventListener('abort', onEnd, { once: true })
    const timed = async <T>(work: Promise<T>): Promise<T> => {
      using deadline = new Deadline(handlerTimeoutMs, signal).allowing(() => slackOf(this.#parts.peers.get(peer)))
      try {
        return await raceAbort(work, deadline.signal)
      } catch (error) {
        if (deadline.timedOut) throw new RequestError('timeout', 'the peer took too long to answer', error)
        throw error
      }
    }
    const send = async (body: Uint8Array): Promise<void> => {
      await this.#awaitTime(peer, signal)
      if (body.byteLength > maxResponseBytes) {
        throw new RequestError('too-large', `the answer has ${body.byteLength} bytes; ${maxResponseBytes} are allowed`)
      }
      await sendFrame(this.#parts, stream, peer, FRAME_MESSAGE, body, signal)
    }
    try {
      const result = registration.handler(request, peer, controller.signal)
      if (!(Symbol.asyncIterator in result)) return await send(await timed(result))
      const iterator = result[Symbol.asyncIterator]()
      try {
        for (let next = await timed(iterator.next()); next.done !== true; next = await timed(iterator.next())) {
          await send(next.value)
        }
      } finally {
        // The return is not awaited, because a generator that hangs in an await would never finish.
        iterator.return?.()?.catch(() => {})
      }
    } finally {
      signal.removeEventListener('abort', onEnd)
      controller.abort(new Error('the request is over'))
    }
  }

  /**
   * While the node is busy, waits until the peer has budget again. Only the head of the queue polls, so waiting is
   * cheap.
   */
  async #awaitTime(peer: PublicKey, signal: AbortSignal): Promise<void> {
    const time = this.#parts.time.answerTime(peer)
    if (time === null || time.spend(0) < REST_MIN_MS) return
    using permits = new DisposableStack()
    for (const key of [peer, time]) permits.defer(await this.#throttled.take(key, signal))
    for (let restMs = time.spend(0); restMs >= REST_MIN_MS; restMs = time.spend(0)) {
      if (this.#parts.time.answerTime(peer) === null) return
      await sleep(Math.min(restMs, REST_MAX_MS), undefined, { signal })
    }
    // The charge keeps the whole queue from waking together.
    time.spend(WAKE_MS)
  }
}

/** A closing connection ends its streams first, which looks like an empty request. */
async function isClosing(connection: Connection): Promise<boolean> {
  if (connection.status === 'open') await sleep(CLOSING_MS)
  return connection.status !== 'open'
}
