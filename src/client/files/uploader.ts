/**
 * Implements `client.upload`. A file travels as a series of ordinary requests: `begin`, any number of `piece`, and
 * `end`, which runs the contract's handler. The first two are idempotent, so they are retried even if their outcome is
 * unknown. `end` is retried only if it certainly had no effect. The size of the pieces adapts to the speed of the
 * connection. See protocols/files.md.
 */
import { bytesToHex, randomBytes } from '@noble/hashes/utils.js'
import {
  encodeAbout,
  encodeStep,
  looksSealed,
  NO_UPLOADS,
  NOT_SEALED,
  NOT_TEXT,
  SEAL_MARK_BYTES,
  UPLOAD
} from '../../base/codec/upload-steps.ts'
import { backoffAfter } from '../../base/util/pause.ts'
import type { CallLine } from '../calls/line.ts'
import { HotPocketClientError, isUncertain } from '../errors.ts'
import { copyMessage, type Message } from '../frames.ts'
import type { RequestOptions } from '../signed/request.ts'
import { Terms } from '../signed/terms.ts'
import { Waiters, withDeadline } from '../waiting.ts'

/** The options of `upload`. */
export interface UploadOptions {
  /** The file's name. The default is that of the `File`, or else `file`. */
  name?: string
  /** The media type. The default is that of the `File` or `Blob`. */
  type?: string
  /** Gets the number of bytes that the network has stored so far, and the file's size. */
  onProgress?: (stored: number, size: number) => void
  /** How long the upload may make no progress, as while no node can be reached. The default is 600,000. */
  timeoutMs?: number
  /** Ends the upload when it is aborted. */
  signal?: AbortSignal
  /**
   * Gets the ticket of the last step, which runs the handler, as in `request`. If that step has no effect and is
   * repeated, the new ticket replaces the old one.
   */
  onTicket?: RequestOptions['onTicket']
}

interface UploadHost {
  line: CallLine
  request(message: Uint8Array, options: RequestOptions): Promise<unknown>
}

const PIECE_BYTES = { least: 16 * 1024, first: 128 * 1024, most: UPLOAD.pieceBytes }
/**
 * Pieces double while they take less than `short`, and halve above `long`. That keeps them well below the client's
 * failover timeout.
 */
const TRAVEL_MS = { short: 2000, long: 5000 }
const TIMEOUT_MS = 600_000
const LIFE_MS = 60_000
const NOT_EXECUTED = ['no_effect', 'input_refused', 'too_much_unsent']

/** Runs one client's uploads one after another, so that they stay within a contract's bound for one user. */
export class Uploader {
  readonly #queue = new Waiters<object, null, null>()
  readonly #host: UploadHost
  #isBusy = false

  constructor(line: CallLine, request: UploadHost['request']) {
    this.#host = { line, request }
  }

  async upload(file: Blob | Uint8Array, message: Message, options: UploadOptions): Promise<unknown> {
    const blob = ArrayBuffer.isView(file) ? new Blob([file as Uint8Array<ArrayBuffer>]) : file
    if (typeof blob?.arrayBuffer !== 'function') throw new TypeError('upload takes a File, a Blob or a Uint8Array')
    const upload = new Upload(this.#host, blob, copyMessage(message), options)
    if (this.#isBusy)
      await withDeadline({ ...options, timeoutMs: Number.POSITIVE_INFINITY }, (end) => this.#queue.wait({}, null, end))
    this.#isBusy = true
    try {
      return await upload.run()
    } finally {
      const [next] = this.#queue.values()
      this.#isBusy = next !== undefined
      next?.resolve(null)
    }
  }
}

class Upload {
  private readonly host: UploadHost
  private readonly blob: Blob & { name?: string }
  private readonly message: Uint8Array
  private readonly options: UploadOptions
  readonly #key = bytesToHex(randomBytes(16))
  #mayHaveBegun = false
  /** The end of the furthest piece that has left. */
  #sentBytes = 0

  constructor(host: UploadHost, blob: Blob & { name?: string }, message: Uint8Array, options: UploadOptions) {
    this.host = host
    this.blob = blob
    this.message = message
    this.options = options
  }

  async run(): Promise<unknown> {
    try {
      await this.#sendBytes().catch((error: unknown) => {
        throw asUnfinished(error)
      })
      // This is the only step that must not run twice. It is one request, and is renewed only if it had no effect.
      return await this.#send('end 0', () => this.message, NOT_EXECUTED, this.options.onTicket)
    } catch (error) {
      const mayStillEnd = error instanceof HotPocketClientError && error.ticket !== undefined
      if (this.#mayHaveBegun && !mayStillEnd) this.host.request(encodeStep(this.#key, 'cancel 0'), {}).catch(() => {})
      throw error
    }
  }

  async #sendBytes(): Promise<void> {
    const { blob, options } = this
    let beganMs = performance.now()
    let stored = 0
    await this.#begin()
    // This much of a step's time is not spent on its bytes.
    let baseMs = performance.now() - beganMs
    options.onProgress?.(stored, blob.size)
    for (let length = PIECE_BYTES.first; stored < blob.size;) {
      beganMs = performance.now()
      stored = await this.#sendPiece(stored, length)
      const tookMs = performance.now() - beganMs
      baseMs = Math.min(baseMs, tookMs)
      // Each piece costs a ledger. The leap also leaves little of a block for each later piece to write again.
      if ((tookMs * PIECE_BYTES.most) / length < TRAVEL_MS.short) length = PIECE_BYTES.most
      if (tookMs - baseMs < TRAVEL_MS.short) length = Math.min(2 * length, PIECE_BYTES.most)
      if (tookMs - baseMs > TRAVEL_MS.long) length = Math.max(length / 2, PIECE_BYTES.least)
      options.onProgress?.(stored, blob.size)
    }
  }

  /** Returns the number of bytes that the contract has now. */
  async #sendPiece(offset: number, length: number): Promise<number> {
    // Each attempt slices the file again, because the client may have moved to a node with a lower limit.
    const cut = async (): Promise<Uint8Array> => {
      const { calls } = this.host.line
      const batchBytes = (calls && Terms.of(calls)?.batchBytes) ?? PIECE_BYTES.least
      const room = Math.max(1, batchBytes - UPLOAD.headBytes)
      const bytes = new Uint8Array(await this.blob.slice(offset, offset + Math.min(length, room)).arrayBuffer())
      this.#sentBytes = Math.max(this.#sentBytes, offset + bytes.length)
      return bytes
    }
    // A piece does not reach the contract's own code, so even its refusal may only come from a ledger that was too full.
    const retried = [...NOT_EXECUTED, 'closed', 'unknown_outcome', 'contract_error']
    const { received } = Object(await this.#send(`piece ${offset}`, cut, retried))
    // An earlier attempt of another length may be the one that was stored.
    if (Number.isInteger(received) && received > offset && received <= this.#sentBytes) return received
    throw new HotPocketClientError('bad_answer', 'the contract has not stored the piece that was sent')
  }

  async #begin(): Promise<void> {
    const { name = this.blob.name ?? 'file', type = this.blob.type } = this.options
    const retried = [...NOT_EXECUTED, 'closed', 'unknown_outcome']
    const body = encodeAbout(name, type, this.message)
    const answer = await this.#send(`begin ${this.blob.size}`, () => body, retried).catch((error: unknown) => {
      if (!(error instanceof HotPocketClientError)) throw error
      if (error.code === 'no_answer' || error.message === NOT_TEXT)
        throw new HotPocketClientError('unsupported', NO_UPLOADS, { cause: error })
      this.#mayHaveBegun = error.ticket !== undefined
      throw error
    })
    const { received, sealed } = Object(answer)
    if (received !== 0 && sealed !== true) throw new HotPocketClientError('unsupported', NO_UPLOADS)
    this.#mayHaveBegun = true
    // The contract would refuse the first piece too, but that piece would stay in the ledgers.
    if (sealed && !looksSealed(new Uint8Array(await this.blob.slice(0, SEAL_MARK_BYTES).arrayBuffer())))
      throw new HotPocketClientError('contract_error', NOT_SEALED)
  }

  /** @param retried the codes of the errors after which the step is sent again */
  async #send(
    step: string,
    bodyOf: () => Uint8Array | Promise<Uint8Array>,
    retried: string[],
    onTicket?: UploadOptions['onTicket']
  ): Promise<unknown> {
    const { signal, timeoutMs = TIMEOUT_MS } = this.options
    for (let attempt = 1; ; attempt++) {
      const message = encodeStep(this.#key, step, await bodyOf())
      try {
        return await this.host.request(message, { ...(signal && { signal }), timeoutMs, lifeMs: LIFE_MS, onTicket })
      } catch (error) {
        if (attempt === UPLOAD.attempts || !(error instanceof HotPocketClientError && retried.includes(error.code)))
          throw error
        await new Promise((resolve) => setTimeout(resolve, backoffAfter(attempt - 1, { firstMs: UPLOAD.pauseMs })))
      }
    }
  }
}

/** Before the last step, the handler has not run. The ticket of an earlier step would suggest that it may have. */
function asUnfinished(error: unknown): unknown {
  if (!isUncertain(error) || (error.ticket === undefined && error.code !== 'timeout')) return error
  const code = error.code === 'aborted' ? 'aborted' : 'no_effect'
  return new HotPocketClientError(code, `the upload was not finished: ${error.message}`, { url: error.url })
}
