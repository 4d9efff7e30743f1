/**
 * The route `PUT /v1/upload/{name}`, which stores its body as a file of the contract. It sends the same steps as the
 * client library (protocols/files.md), but reads a stream: it holds one piece, and reads the next when a ledger has
 * stored that.
 *
 * Only the last step runs the contract's handler, so only that one gets the caller's Idempotency-Key. Its fingerprint
 * covers the whole file. Each attempt is an upload of its own, so the bytes of two attempts never mix, and the handler
 * runs for just one of them.
 */
import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import { REQUEST_BATCH } from '../../base/codec/request-batch.ts'
import { encodeAbout, looksSealed, NOT_SEALED, UPLOAD } from '../../base/codec/upload-steps.ts'
import { LightSignal } from '../../base/util/light-signal.ts'
import { contractError, sendAnswer } from '../http/api/answers.ts'
import type { HttpCalls } from '../http/api/calls.ts'
import { createRetryKey, parseRetryKey } from '../http/api/one-time.ts'
import type { ApiNode } from '../http/api/types.ts'
import { badRequest, HttpError } from '../http/errors.ts'
import type { Exchange } from '../http/exchange.ts'
import { mediaTypeOf } from '../http/pages.ts'
import { API_PREFIX, type HttpRoute } from '../http/types.ts'
import type { IntegrationRequests } from './batches.ts'
import { type FileBody, type SpoolDisk, withFileBody } from './spool.ts'
import { badToken } from './tokens.ts'
import type { Integration } from './types.ts'
import { noUploads, pieceBytesOf, UploadSender } from './upload-sender.ts'

const FOLDER = `${API_PREFIX}upload/`

interface Parts {
  spool: SpoolDisk
  node: Pick<ApiNode, 'facts' | 'now' | 'readsFrames'>
  calls: Pick<HttpCalls, 'requestAs'>
  requests: IntegrationRequests
}

interface Offer {
  message: Uint8Array
  /** The name, the type and the message. */
  about: Uint8Array
}

export function createUploadRoute(parts: Parts): HttpRoute {
  return {
    path: `${FOLDER}{name}`,
    methods: ['PUT'],
    parameters: ['message'],
    handle: async (exchange) => {
      const { integration } = exchange
      if (integration === undefined)
        throw badToken('an upload needs "Authorization: Bearer TOKEN": `hp-p2p integration add` makes a token')
      const offer = readOffer(exchange)
      const most = parts.node.facts().inputBytes - UPLOAD.headBytes
      if (offer.about.length > most)
        throw new HttpError(413, 'too_large', `a message may have at most ${most} bytes at this node: send less`)
      const key = chooseKey(exchange.header('idempotency-key'), parts.node.now())
      exchange.setHeader('Idempotency-Key', key.text)
      await exchange.shares.withPlace(integration.publicKey, () =>
        withFileBody(exchange, parts.spool, (body) =>
          new Upload(parts, exchange, integration, { ...offer, ...body }).run(key)
        )
      )
    }
  }
}

interface UploadKey {
  text: string
  /** No earlier ledger can have taken the key, so the node may lack those. */
  sinceMs: number
}

function chooseKey(header: string | undefined, nowMs: number): UploadKey {
  if (header === undefined) return { text: createRetryKey(nowMs, false).text, sinceMs: Number.POSITIVE_INFINITY }
  const { text, expiryMs } = parseRetryKey(header)
  // This allows for a caller's clock that is as far ahead as a request's key may be.
  const sinceMs = (expiryMs ?? 0) - REQUEST_BATCH.lifeMs
  return { text, sinceMs: sinceMs > nowMs ? 0 : sinceMs }
}

/** curl and Go write a header in UTF-8, while Python and `fetch` write Latin-1. The manual's samples use both. */
function toUtf8(header: string): Buffer {
  const sent = Buffer.from(header, 'latin1')
  return isUtf8(sent) ? sent : Buffer.from(header)
}

function readOffer(exchange: Exchange): Offer {
  if (!/^(identity)?$/i.test(exchange.header('content-encoding') ?? ''))
    throw new HttpError(415, 'encoded_body', 'an upload is stored as it is sent: leave out Content-Encoding')
  const [inHeader, inQuery] = [exchange.header('hp-message'), exchange.parameters.get('message')]
  if (inHeader !== undefined && inQuery !== undefined)
    throw badRequest('an upload has one message: send either HP-Message or ?message=')
  const message = inQuery ?? toUtf8(inHeader ?? '')
  const name = decodeName(exchange.path.slice(FOLDER.length)) || 'file'
  if (/[/\\]|^\.\.?$/.test(name))
    throw badRequest("the file's name must not be a path: leave out its folders, or put them into the message")
  // curl names no type for -T, and that of a form for --data-binary.
  const named = exchange.header('content-type')?.replace(/^application\/x-www-form-urlencoded$/, '')
  const type = named || mediaTypeOf(name).replace(/;.*/, '')
  if (/^multipart\/form-data/i.test(type))
    throw badRequest('the body must be the file itself, and not a form: use curl -T FILE, or data= in Python')
  return { message, about: encodeAbout(name, type, message) }
}

function decodeName(escaped: string): string {
  try {
    return decodeURIComponent(escaped)
  } catch {
    throw badRequest("the file's name must be percent-encoded UTF-8: write a percent sign as %25")
  }
}

class Upload {
  private readonly parts: Parts
  private readonly exchange: Exchange
  private readonly integration: Integration
  private readonly offer: Offer & FileBody
  readonly #sender: UploadSender

  constructor(parts: Parts, exchange: Exchange, integration: Integration, offer: Offer & FileBody) {
    this.parts = parts
    this.exchange = exchange
    this.integration = integration
    this.offer = offer
    const { node, calls, requests } = parts
    const requestOf = (message: Uint8Array) => ({ message, isRaw: false, key: createRetryKey(node.now(), false) })
    this.#sender = new UploadSender({
      ending: exchange.ending,
      submit: (message) => calls.requestAs(exchange, integration, requestOf(message)),
      submitAlone: (message) =>
        requests.send(integration, { ...requestOf(message), origin: exchange.address, signal: new LightSignal() })
    })
  }

  async run({ text, sinceMs }: UploadKey): Promise<void> {
    const { exchange, integration, offer } = this
    const { calls, requests } = this.parts
    try {
      const fingerprint = await this.#readFile(() => requests.hasTaken(integration, text, sinceMs))
      // An upload may take longer than a dated key lives, so every key counts as one without a time.
      const key = { text, sinceMs, expiryMs: null }
      const end = { message: this.#sender.encodeEnd(offer.message), isRaw: false, key, fingerprint }
      const { answers } = await calls.requestAs(exchange, integration, end)
      const [answer = null] = answers
      await sendAnswer(exchange, answer)
    } catch (error) {
      this.#sender.cancelAfter(error)
      throw error
    }
  }

  /** Reads the body, and returns the upload's fingerprint. */
  async #readFile(hasRun: () => Promise<boolean>): Promise<Buffer> {
    const { size, about } = this.offer
    const { node } = this.parts
    // A repetition is read only to compare it.
    const isStored = !(await hasRun())
    if (isStored && !(await node.readsFrames())) throw noUploads()
    const mustBeSealed = isStored && (await this.#sender.begin(size, about)).sealed === true
    const hash = createHash('sha256').update(`upload ${size} `).update(about)
    let offset = 0
    for await (const piece of this.offer.pieces(pieceBytesOf(node.facts().inputBytes))) {
      // The contract would refuse this piece too, but the piece would stay in the ledgers.
      if (mustBeSealed && offset === 0 && !looksSealed(piece)) throw contractError(Buffer.from(NOT_SEALED))
      hash.update(piece)
      if (isStored) await this.#sender.store(offset, piece)
      offset += piece.length
      // The last step looks its key up in the ledgers, and has no time to read those of a whole large file at once.
      await hasRun().catch(() => {})
    }
    return hash.digest()
  }
}
