/**
 * The route `/v1/events`, which serves a subscription to contract events as a stream of server-sent events. It parses
 * the request and writes the stream; `EventHub` decides what to send. See protocols/events.md.
 */
import { acceptsStale, afterOf } from '../http/api/after.ts'
import type { HttpCalls } from '../http/api/calls.ts'
import { provenSubscriber } from '../http/api/credentials.ts'
import type { ApiNode } from '../http/api/types.ts'
import { badRequest, HttpError } from '../http/errors.ts'
import type { Exchange } from '../http/exchange.ts'
import { sendError } from '../http/router.ts'
import { API_PREFIX, type HttpRoute } from '../http/types.ts'
import { encodeStatus } from './chunks.ts'
import { checkRequest, type SubscriptionRequest } from './request.ts'
import type { EventService, Refusal, StreamFormat } from './types.ts'

const CONTENT_TYPE = 'text/event-stream'
/** The second header keeps nginx from collecting events in its buffer. */
const HEADERS = { 'Content-Type': `${CONTENT_TYPE}; charset=utf-8`, 'X-Accel-Buffering': 'no' }
/** Browsers reconnect after a random delay in this range, so that they do not all reconnect together. */
const RETRY_MS = { least: 1000, spread: 3000 }
/** The transient errors that keep their code within a stream. All others are reported as `busy`. */
const TRANSIENT_CODES = ['off', 'unavailable', 'stopping', 'internal'] as const
const PROBES_MS = [0, 20, 200, 1000, 5000]

/** Events have no name, so that `onmessage` gets them and nothing else. */
export const SERVER_SENT: StreamFormat = {
  name: 'sse',
  encode: (type, cursor, json) =>
    `${type === 'event' ? '' : `event: ${type}\n`}${cursor === undefined ? '' : `id: ${cursor}\n`}data: ${json}\n\n`
}

/** Returns the request, or what is wrong with it. */
export function parseParameters(parameters: Exchange['parameters'], lastEventId = ''): SubscriptionRequest | string {
  const topics = (parameters.get('topics')?.toString() ?? '*').split(',')
  // A browser reconnects to the same URL, and sends its latest cursor in Last-Event-ID. That header therefore wins.
  const cursor = lastEventId || parameters.get('cursor')?.toString()
  return checkRequest(topics, cursor, parameters.get('read') ?? null)
}

export function createEventsRoute(
  events: EventService,
  calls: Pick<HttpCalls, 'nobodyOf'>,
  node: Pick<ApiNode, 'networkId' | 'now' | 'ownNow'>
): HttpRoute {
  return {
    path: `${API_PREFIX}events`,
    methods: ['GET'],
    parameters: ['topics', 'cursor', 'read', 'stale'],
    refuse: (exchange, error) => {
      const isTransient = error.status === 429 || error.status >= 500
      if (!isTransient || !isEventSource(exchange)) return sendError(exchange, error)
      const code = TRANSIENT_CODES.find((each) => each === error.code) ?? 'busy'
      return refuseInStream(exchange, { code, reason: error.message, isFinal: false })
    },
    handle: async (exchange) => {
      const request = parseParameters(exchange.parameters, exchange.header('last-event-id'))
      if (typeof request === 'string') throw badRequest(request)
      const { user = exchange.integration?.publicKey, lifeMs } = provenSubscriber(exchange, node) ?? {}
      if (exchange.method === 'HEAD') return exchange.begin(200, HEADERS)
      const { read } = request
      const { address, signal } = exchange
      const options = { after: afterOf(exchange), acceptsStale: acceptsStale(exchange) }
      const readState =
        read === null
          ? undefined
          : (isForked: boolean) =>
              events.readState(
                user ?? calls.nobodyOf(exchange),
                read,
                signal,
                isForked ? { ...options, after: 0 } : options
              )
      let written: Promise<unknown> | undefined
      let isWriting = false
      const stopProbing = probeHalfClosed(exchange, () => isWriting)
      const refusal = await new Promise<Refusal | null>((end) => {
        signal.addEventListener('abort', () => end(null))
        const write = (bytes: Buffer, sent: () => void): void => {
          isWriting = true
          written = send(exchange, bytes).then(() => {
            isWriting = false
            sent()
          })
        }
        const refused = events.subscribe({
          ...request,
          address,
          user,
          isIntegration: exchange.integration !== undefined,
          lifeMs,
          format: SERVER_SENT,
          signal,
          readState,
          write,
          refuse: end
        })
        if (refused !== null || signal.aborted) end(refused)
      }).finally(stopProbing)
      // A large message is written in pieces. A refusal between two pieces would become part of it, and inherit its id.
      await written
      if (refusal !== null && exchange.status === null) throw errorOfRefusal(refusal)
      if (refusal !== null) await refuseInStream(exchange, refusal)
      else if (exchange.status === null) await send(exchange, Buffer.alloc(0))
    }
  }
}

function send(exchange: Exchange, bytes: Buffer): Promise<boolean> {
  if (exchange.status !== null) return exchange.write(bytes)
  exchange.begin(200, HEADERS)
  const retryMs = RETRY_MS.least + Math.floor(Math.random() * RETRY_MS.spread)
  return exchange.write(Buffer.concat([Buffer.from(`retry: ${retryMs}\n\n`), bytes]))
}

export function errorOfRefusal({ code, reason, isFinal }: Refusal): HttpError {
  return isFinal ? new HttpError(422, code, reason) : new HttpError(503, code, reason, { retryAfterMs: 1000 })
}

/** An EventSource never reconnects after a status other than 200, so transient errors must go inside the stream. */
const isEventSource = (exchange: Exchange): boolean =>
  exchange.method === 'GET' && exchange.header('accept')?.includes(CONTENT_TYPE) === true

async function refuseInStream(exchange: Exchange, refusal: Refusal): Promise<void> {
  await send(exchange, encodeStatus({ type: 'refused', ...refusal }, SERVER_SENT))
}

/**
 * A subscriber who has disconnected looks like one who has only half-closed the socket, until a write fails. Writing a
 * few SSE comments reveals that long before the next message would. Returns a function that stops the probes.
 */
function probeHalfClosed(exchange: Exchange, isWriting: () => boolean): () => void {
  const { socket } = exchange.request
  let timers: NodeJS.Timeout[] = []
  const probe = (): void => {
    if (exchange.status !== null && !isWriting()) void exchange.write(':\n\n')
  }
  const start = (): void => {
    timers = PROBES_MS.map((ms) => setTimeout(probe, ms))
  }
  if (socket.readableEnded) start()
  else socket.once('end', start)
  return () => {
    socket.off('end', start)
    timers.forEach(clearTimeout)
  }
}
