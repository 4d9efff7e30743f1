/**
 * Carries a request whose body is too large for one message to an adapted server, as an upload. Ledgers store the body piece
 * by piece, and the node reads the next piece only then. The last step has the request's head, and runs it.
 *
 * Invariants:
 * - The server gets nothing before the last step, so it never sees a part of a body.
 * - All steps have one user. For a caller without a token, that is the one-time user of the request's key, who may run one
 *   batch for each expiry. The key's own expiry is kept for the last step, so that a retry runs it at most once. That is a
 *   whole second, or for a UUID 1 ms past one (../undated-keys.ts).
 */
import { createHash } from 'node:crypto'
import { bodyBytesOf, MAXBODY_MAX } from '../../../../adapters/options.ts'
import { REQUEST_BATCH } from '../../../../base/codec/request-batch.ts'
import { encodeAbout } from '../../../../base/codec/upload-steps.ts'
import { LightSignal } from '../../../../base/util/light-signal.ts'
import { type FileBody, withFileBody } from '../../../integrations/spool.ts'
import { pieceBytesOf, UploadSender } from '../../../integrations/upload-sender.ts'
import type { AnsweredBatch, RequestOptions } from '../../api/calls.ts'
import { createRetryKey, type RetryKey } from '../../api/one-time.ts'
import { hasBody } from '../../body.ts'
import { HttpError } from '../../errors.ts'
import {
  type AdapterParts,
  bodyOf,
  type Call,
  NOTHING,
  readMessage,
  toMessage,
  toRequest,
  unpacks
} from './messages.ts'
import { fingerprintOfRequest } from './request-fingerprint.ts'
import { send } from './responses.ts'

const SETTING = '"maxbody" in "adapteroptions" of contract.json'
const NO_KEY_REMEDY = 'ask the server whether it has, before you send it again'
/** How often the node waits `ANSWER_WAIT_MS` for one step. */
const WAITS_MAX = 10
/** Room for the headers that the node adds to a read, and to the request that may follow it. */
const OWN_HEADER_BYTES = 512

/** Names the setting in a refusal for the size of one message. */
export function explainLimit(error: unknown, { options, credentials }: Call): unknown {
  if (
    !(error instanceof HttpError) ||
    error.code !== 'too_large' ||
    credentials !== null ||
    options.maxbody !== undefined
  )
    return error
  return new HttpError(
    413,
    'too_large',
    `${error.message}. The operators can allow up to ${MAXBODY_MAX} MiB with ${SETTING}`,
    error.details
  )
}

/** Returns null for a body that needs `sendUpload`. */
export function readSmallBody({ node }: AdapterParts, call: Call): Promise<Buffer | null> {
  const { exchange, options, credentials, route } = call
  const mustBeWhole = credentials !== null || (unpacks(call) && exchange.header('content-encoding') !== undefined)
  if (options.maxbody === undefined || mustBeWhole || !hasBody(exchange.request)) return bodyOf(call)
  const head = toMessage(toRequest(call, exchange.method, NOTHING), route)
  const room = node.facts().inputBytes - REQUEST_BATCH.headBytes - head.length - OWN_HEADER_BYTES
  return exchange.bodyUpTo(Math.max(1, Math.min(room, exchange.limits.messageBytes)))
}

export function sendUpload(parts: AdapterParts, call: Call): Promise<void> {
  const { exchange, options } = call
  const checkSize = (size: number): void => {
    if (size > bodyBytesOf(options))
      throw new HttpError(413, 'too_large', `a body may have at most ${options.maxbody} MiB (${SETTING}): send less`)
  }
  return exchange.shares.withPlace(`uploads of ${exchange.address}`, () =>
    withFileBody(exchange, parts.spool, (body) => new BodyUpload(parts, call).run(body), checkSize)
  )
}

class BodyUpload {
  private readonly parts: AdapterParts
  private readonly call: Call
  /** The text from which the one-time user is derived. */
  readonly #keyText: string
  #lastExpiryMs = 0

  constructor(parts: AdapterParts, call: Call) {
    this.parts = parts
    this.call = call
    this.#keyText = (call.key ?? createRetryKey(parts.node.now(), false)).text
  }

  async run({ size, pieces }: FileBody): Promise<void> {
    const { exchange, route } = this.call
    const given = toRequest(this.call, exchange.method, NOTHING)
    const head = toMessage(given, route)
    const sender = new UploadSender({
      ending: exchange.ending,
      submit: (message) => this.#submit(message),
      submitAlone: (message) => this.#submitAlone(message)
    })
    try {
      await sender.begin(size, encodeAbout('body', '', Buffer.from(`${given.method} ${exchange.path}`)))
      const hash = createHash('sha256').update(fingerprintOfRequest(readMessage(head)))
      let offset = 0
      for await (const piece of pieces(pieceBytesOf(this.parts.node.facts().inputBytes))) {
        exchange.ending.throwIfAborted()
        hash.update(piece)
        await sender.store(offset, piece)
        offset += piece.length
      }
      const { answers } = await this.#end(sender.encodeEnd(head), hash.digest())
      // The answer may be that of an earlier attempt, which leaves this one's pieces unused. So does an error.
      if (this.call.key !== undefined || answers[0]?.kind === 'error') sender.cancel()
      await send(exchange, answers[0] ?? null)
    } catch (error) {
      sender.cancelAfter(error)
      throw error
    }
  }

  #end(message: Uint8Array, fingerprint: Buffer): Promise<AnsweredBatch> {
    const { key } = this.call
    if (key !== undefined) return this.parts.calls.request(this.call.exchange, message, { key, fingerprint })
    // A server that has restarted alone may differ once. The pieces are still there, and the caller would have to send them all.
    return this.#submit(message, {}).catch((error: unknown) => {
      if (error instanceof HttpError && error.code === 'void') return this.#submit(message, {})
      throw error
    })
  }

  /** By default, a step does not use up the rate of the address's other requests. */
  async #submit(
    message: Uint8Array,
    payer: RequestOptions = { account: `pieces of ${this.call.exchange.address}` }
  ): Promise<AnsweredBatch> {
    const { exchange } = this.call
    const options = { ...payer, key: this.#nextKey(), remedy: NO_KEY_REMEDY }
    for (let count = 1; ; count++) {
      try {
        return await this.parts.calls.request(exchange, message, options)
      } catch (error) {
        // Only the node has this key, with which it can ask for a late answer. The step still runs at most once.
        const isLate = error instanceof HttpError && error.code === 'cancelled'
        if (!isLate || count === WAITS_MAX || exchange.ending.aborted) throw error
      }
    }
  }

  #submitAlone(message: Uint8Array): Promise<unknown> {
    const { integration, address: origin } = this.call.exchange
    if (integration === undefined) return this.#submit(message, {})
    return this.parts.integrations.send(integration, {
      message,
      isRaw: false,
      key: this.#nextKey(),
      origin,
      signal: new LightSignal()
    })
  }

  #nextKey(): RetryKey {
    const nowMs = Math.floor(this.parts.node.now())
    const key = createRetryKey(nowMs, false)
    if (this.call.exchange.integration !== undefined) return key
    this.#lastExpiryMs = Math.max(this.#lastExpiryMs + 1, Number(key.expiryMs) + (nowMs % 1000))
    while (this.#lastExpiryMs % 1000 <= 1) this.#lastExpiryMs++
    return { ...key, text: this.#keyText, expiryMs: this.#lastExpiryMs }
  }
}
