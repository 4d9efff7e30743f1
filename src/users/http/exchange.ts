/**
 * The wrapper around Node.js's request and response that every HTTP handler gets. It reads the body within the limits,
 * writes with backpressure, drops a caller that stops reading, and reports the bytes that it buffers, so that they
 * count against the memory limit of all users. `HttpFront` creates an exchange, and ends it after its handler.
 */

import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { LightSignal, type Signal, toAbortSignal } from '../../base/util/light-signal.ts'
import { setExtensibleTimeout, TimeCredit } from '../../base/util/rates/pace.ts'
import type { UserLimits } from '../../config/user-limits.ts'
import type { Integration } from '../integrations/types.ts'
import type { CutOff } from '../reads/types.ts'
import type { PublicConditions } from '../server/conditions.ts'
import { checkBodyHeaders, discardBody, hasBody, isGzip, readBody, unpackBody } from './body.ts'
import { HttpError } from './errors.ts'
import type { HttpShares } from './shares.ts'

/** Large responses are written in pieces, so that a slow reader can be distinguished from a stalled one. */
const PIECE_BYTES = 64 * 1024
/**
 * The kernel takes more only when a third of its buffer has left, which can take minutes on a slow link. So the bytes
 * that it has taken pay for a wait of up to this many ping intervals.
 */
const BUFFERED_PINGS = 16
/** Many clients send a whole file before they read the response. A caller with a token gets this long to do so. */
const UPLOAD_LINGER_MS = 60_000

export interface ExchangeContext {
  limits: UserLimits
  shares: HttpShares
  /** Reports a change of `heldBytes`. */
  buffered(change: number): void
  findConditions?: (() => PublicConditions) | undefined
  findCutOff?: (() => CutOff | null) | undefined
}

/** How a request came to the node, or to a trusted proxy before it. */
export interface Caller {
  /** An IPv4 address or an IPv6 /64. */
  address: string
  isOverTls: boolean
}

/** Waits until `work` is done, or the time is up. */
export async function within(ms: number, work: Promise<unknown>): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  await new Promise((resolve) => {
    timer = setTimeout(resolve, ms)
    void work.then(resolve)
  })
  clearTimeout(timer)
}

/** One HTTP request and its response. */
export class Exchange implements Caller {
  readonly request: IncomingMessage
  readonly address: string
  readonly isOverTls: boolean
  /** The router sets these three before a handler runs. The path and the query have their escapes. */
  path = ''
  query = ''
  /** The decoded query, for a route of the API. */
  parameters: ReadonlyMap<string, Buffer> = new Map()
  /** The integration whose token the caller has sent. */
  integration: Integration | undefined
  readonly #response: ServerResponse
  readonly #context: ExchangeContext
  readonly #ending = new LightSignal()
  #signal: AbortSignal | undefined
  readonly #unsent = new Set<(isSent: boolean) => void>()
  #body: Promise<Buffer> | null = null
  /** What `bodyUpTo` has read of a larger body. */
  #start: Buffer | null = null
  #hasAsked = false
  #heldBytes = 0
  #isOver = false
  readonly #credit: TimeCredit

  constructor(request: IncomingMessage, response: ServerResponse, caller: Caller, context: ExchangeContext) {
    this.request = request
    this.address = caller.address
    this.isOverTls = caller.isOverTls
    this.#response = response
    this.#context = context
    this.#credit = new TimeCredit(BUFFERED_PINGS * context.limits.pingMs)
  }

  /** Aborted with an HttpError when the caller has gone or the node stops. */
  get ending(): Signal {
    return this.#ending
  }

  /** The same as a real signal, which is costly and therefore made on demand. */
  get signal(): AbortSignal {
    this.#signal ??= toAbortSignal(this.#ending)
    return this.#signal
  }

  get method(): string {
    return this.request.method ?? 'GET'
  }

  get limits(): UserLimits {
    return this.#context.limits
  }

  get shares(): HttpShares {
    return this.#context.shares
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  /** True once the whole response has left. */
  get isAnswered(): boolean {
    return this.#response.writableFinished
  }

  get conditions(): PublicConditions {
    return this.#context.findConditions?.() ?? {}
  }

  /** Null until the response has begun. */
  get status(): number | null {
    return this.#response.headersSent ? this.#response.statusCode : null
  }

  /** @param name in lower case */
  header(name: string): string | undefined {
    return this.request.headers[name]?.toString()
  }

  /** Sets a header of the response, which an error keeps too. */
  setHeader(name: string, value: string | number): void {
    if (!this.#response.headersSent) this.#response.setHeader(name, value)
  }

  /** The whole body, of at most `pubmaxsize` bytes. It is unpacked unless `isVerbatim`. Rejects with an HttpError. */
  body({ isVerbatim = false } = {}): Promise<Buffer> {
    this.#body ??= this.#readBody(isVerbatim)
    return this.#body
  }

  /** The body as it was sent, if it has at most `bytes`. Otherwise this returns null, and `pieces` has all of it. */
  async bodyUpTo(bytes: number): Promise<Buffer | null> {
    const { request, limits, ending: signal } = this
    checkBodyHeaders(request, { messageBytes: Number.POSITIVE_INFINITY }, true)
    if (Number(this.header('content-length')) > bytes) return null
    this.#askForBody()
    const start = await readBody(request, { limits, signal, onGrown: (grown) => this.#hold(grown) }, bytes)
    this.shares.noteBody(start.length)
    if (!this.#hasUnreadBody) return start
    this.#start = start
    return null
  }

  /** The body as it was sent, of any size. Only the current piece is held. Throws an HttpError. */
  async *pieces(pieceBytes: number): AsyncGenerator<Buffer> {
    const { request, limits, ending: signal } = this
    const options = { limits, signal, onGrown: (bytes: number) => this.#hold(bytes) }
    this.#askForBody()
    for (let at = 0; this.#start !== null && at < this.#start.length; at += pieceBytes)
      yield this.#start.subarray(at, at + pieceBytes)
    this.#start = null
    while (this.#hasUnreadBody) {
      yield await readBody(request, options, Math.min(pieceBytes, limits.messageBytes))
      this.#hold(-this.#heldBytes)
    }
  }

  /** Sends a whole response. It resolves when that has left, or the caller has gone. */
  async send(status: number, headers: OutgoingHttpHeaders, body: Uint8Array | string = ''): Promise<void> {
    const bytes = typeof body === 'string' ? Buffer.from(body) : body
    const isBodiless = status === 204 || status === 304
    this.begin(status, isBodiless ? headers : Object.assign({}, headers, { 'Content-Length': bytes.length }))
    if (isBodiless) return
    const isOnePiece = bytes.length <= PIECE_BYTES && this.method !== 'HEAD'
    if (!isOnePiece || this.#hasUnreadBody || this.#isOver) return void (await this.write(bytes))
    // Ending the response separately would take a second write to the socket.
    this.#hold(bytes.length)
    await this.#whenSent((done) => this.#response.end(bytes, done))
    this.#hold(-bytes.length)
  }

  sendJson(status: number, value: unknown, headers: OutgoingHttpHeaders = {}): Promise<void> {
    return this.send(status, { ...headers, 'Content-Type': 'application/json' }, `${JSON.stringify(value)}\n`)
  }

  /** Begins a response whose body follows through `write`. The head leaves with the first write. */
  begin(status: number, headers: OutgoingHttpHeaders): void {
    if (this.#hasUnreadBody) this.setHeader('Connection', 'close')
    const cutOff = this.#context.findCutOff?.()
    if (!cutOff) return void this.#response.writeHead(status, headers)
    this.setHeader('HP-Cut-Off', Math.ceil(cutOff.ageMs / 1000))
    // A cache would keep the mark after the node is back, because a 304 removes no header.
    this.#response.writeHead(status, { ...headers, 'cache-control': 'no-store' })
  }

  /**
   * Resolves when the bytes have left this process, and must be awaited before the next write.
   *
   * @param betweenPieces rejects to end the write
   * @param heldBytes the memory that the caller holds meanwhile, if `data` is only a view of it
   * @returns false if nobody takes more: the caller has gone, or sent HEAD
   */
  async write(data: Uint8Array | string, betweenPieces?: () => Promise<void>, heldBytes?: number): Promise<boolean> {
    if (this.method === 'HEAD') return false
    const bytes = typeof data === 'string' ? Buffer.from(data) : data
    this.#hold(heldBytes ?? bytes.length)
    let isSent = !this.#isOver
    for (let at = 0; isSent && at < bytes.length; at += PIECE_BYTES) {
      if (at > 0) await betweenPieces?.()
      isSent = await this.#writePiece(bytes.subarray(at, at + PIECE_BYTES))
    }
    this.#hold(-(heldBytes ?? bytes.length))
    return isSent
  }

  /** Asks the handler to end. It can still answer. */
  interrupt(reason: HttpError): void {
    this.#ending.abort(reason)
  }

  /** Destroys the connection without a response. */
  terminate(): void {
    this.request.socket.destroy()
    this.callerLeft()
  }

  /** For the router: the connection has closed. */
  callerLeft(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.interrupt(new HttpError(400, 'gone', 'the connection has closed'))
    for (const settle of this.#unsent) settle(false)
  }

  /** For the router: ends the response after its handler, and frees its memory. */
  async end(): Promise<void> {
    if (this.#hasUnreadBody && !this.#isOver) await this.#linger()
    if (!this.#isOver && !this.#response.writableEnded) await this.#whenSent((done) => this.#response.end(done))
    this.#hold(-this.#heldBytes)
    this.#isOver = true
  }

  get #hasUnreadBody(): boolean {
    return !this.request.readableEnded && hasBody(this.request)
  }

  #askForBody(): void {
    if (this.#hasAsked) return
    this.#hasAsked = true
    if (this.request.httpVersion === '1.1' && this.header('expect') !== undefined) this.#response.writeContinue()
  }

  async #readBody(isVerbatim: boolean): Promise<Buffer> {
    const { request, limits, ending: signal } = this
    checkBodyHeaders(request, limits, isVerbatim)
    this.#askForBody()
    const sent = await readBody(request, { limits, signal, onGrown: (bytes) => this.#hold(bytes) })
    const onUnpacked = (bytes: number): void => {
      // A small body can unpack to megabytes, so each piece of 16 KiB counts like a request.
      this.shares.countCall(this.address)
      this.#hold(bytes)
    }
    const body =
      !isVerbatim && isGzip(request.headers) ? await unpackBody(sent, { limits, signal, onGrown: onUnpacked }) : sent
    this.shares.noteBody(body.length)
    return body
  }

  /** Closing on unread bytes resets the connection, and a caller who is still sending would never see the answer. */
  async #linger(): Promise<void> {
    this.#response.flushHeaders()
    const isUploading = this.integration !== undefined && !this.#ending.aborted && this.header('expect') === undefined
    const lingerMs = isUploading ? UPLOAD_LINGER_MS : this.limits.closeMs
    await within(
      lingerMs,
      new Promise((resolve) => {
        discardBody(this.request.once('close', resolve))
        if (isUploading) this.#ending.addEventListener('abort', () => resolve(null))
      })
    )
  }

  #writePiece(piece: Uint8Array): Promise<boolean> {
    this.#credit.earn(piece.length, performance.now())
    return this.#isOver ? Promise.resolve(false) : this.#whenSent((done) => this.#response.write(piece, done))
  }

  /**
   * Resolves when a write has finished. A caller that reads nothing for two ping intervals is dropped, unless earlier
   * bytes may still be on their way.
   */
  #whenSent(start: (done: (error?: Error | null) => void) => void): Promise<boolean> {
    return new Promise((resolve) => {
      const settle = (isSent: boolean): void => {
        this.#unsent.delete(settle)
        cancelTimer()
        resolve(isSent)
      }
      const leftMs = () => this.#credit.untilMs - performance.now()
      const cancelTimer = setExtensibleTimeout(() => this.terminate(), 2 * this.limits.pingMs, leftMs)
      this.#unsent.add(settle)
      start((error) => settle(error == null))
    })
  }

  #hold(change: number): void {
    const bounded = Math.max(change, -this.#heldBytes)
    this.#heldBytes += bounded
    this.#context.buffered(bounded)
  }
}
