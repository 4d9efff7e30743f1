/**
 * Serves a subscription to contract events as a streaming call on a user's WebSocket. It parses the call and sends the
 * messages as its parts; `EventHub` decides what to send. See protocols/events.md.
 */

import { tryParseJson } from '../../base/util/json.ts'
import { toAbortSignal } from '../../base/util/light-signal.ts'
import type { Call, CallService } from '../websocket/calls.ts'
import { checkRequest, type SubscriptionRequest } from './request.ts'
import type { EventService, Refusal, StreamFormat } from './types.ts'

const BODY_BYTES_MAX = 16 * 1024

export const JSON_LINES: StreamFormat = { name: 'lines', encode: (_type, _cursor, json) => `${json}\n` }

/** Returns the request, or what is wrong with it. */
export function parseCallBody(body: Buffer):
  | (SubscriptionRequest & {
      listens: boolean
      after?: number
      acceptsStale?: true
      isAnonymous?: true
      hearsOfWithheld?: true
    })
  | string {
  if (body.length > BODY_BYTES_MAX) return `a subscription may have ${BODY_BYTES_MAX} bytes`
  const end = body.includes(0x0a) ? body.indexOf(0x0a) : body.length
  const fields = tryParseJson(body.toString('utf8', 0, end))
  if (typeof fields !== 'object' || fields === null) return 'a subscription must begin with a JSON object on one line'
  const { topics, cursor, listens, after, stale, anonymous, withheld } = fields as Record<string, unknown>
  if (after !== undefined && !Number.isSafeInteger(after)) return '"after" must be the number of a ledger'
  const request = checkRequest(topics, cursor, end < body.length ? body.subarray(end + 1) : null)
  return typeof request === 'string'
    ? request
    : {
        ...request,
        listens: listens === true,
        ...(typeof after === 'number' && { after }),
        ...(stale === true && { acceptsStale: stale }),
        ...(anonymous === true && { isAnonymous: anonymous }),
        ...(withheld === true && { hearsOfWithheld: withheld })
      }
}

export function createSubscribeCalls(events: EventService): CallService {
  const serve = (call: Call, body: Buffer): void => {
    const refuse = ({ code, reason, isFinal }: Refusal): void => call.refuse(code, reason, { isFinal })
    const request = parseCallBody(body)
    if (typeof request === 'string') return void refuse({ code: 'bad_request', reason: request, isFinal: true })
    const { patterns, cursor, read, listens, after, acceptsStale, isAnonymous, hearsOfWithheld } = request
    const { link, user } = call
    const signal = toAbortSignal(call.signal)
    const refusal = events.subscribe({
      address: link.address,
      ...(isAnonymous ? {} : { user }),
      patterns,
      cursor,
      format: JSON_LINES,
      hearsOfWithheld,
      signal,
      // Cancelling a read ends its program, and pages close lists all the time. So only a lost connection does that.
      readState:
        read === null
          ? undefined
          : (isForked: boolean) =>
              events.readState(user, read, link.signal, { after: isForked ? 0 : after, acceptsStale }),
      write: (bytes, sent) => void call.sendPart(bytes, sent),
      refuse
    })
    if (refusal === null) link.setListening(listens)
    else refuse(refusal)
  }
  return { kind: 2, name: 'subscribe', serve }
}
