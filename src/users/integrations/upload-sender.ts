/**
 * Sends the steps of one upload (protocols/files.md) for an HTTP caller, up to the last, which its route submits itself.
 * `PUT /v1/upload/` and the large bodies of an adapted server both use it.
 */
import { isUtf8 } from 'node:buffer'
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { encodeStep, NO_UPLOADS, NOT_TEXT, UPLOAD } from '../../base/codec/upload-steps.ts'
import { saysBehindJobs } from '../../base/model/stop.ts'
import { tryParseJson } from '../../base/util/json.ts'
import type { Signal } from '../../base/util/light-signal.ts'
import { backoffAfter } from '../../base/util/pause.ts'
import { errorOfRequest } from '../http/api/answers.ts'
import { HttpError } from '../http/errors.ts'
import type { Answered } from '../requests/types.ts'

/** After these, a step that may run twice is sent again. */
const TRANSIENT = [409, 410, 429, 503, 504]
/** With these words, both libraries refuse an upload beyond their limits on unfinished ones. */
const TOO_MANY = 'too many uploads are under way'

/** What the contract answers to `begin` and `piece`. */
interface StepAnswer {
  received?: unknown
  sealed?: unknown
}

/** The bound on strangers' refused requests lasts longer than any caller waits, so the caller must learn its time. */
const isLongWait = ({ code, details }: HttpError): boolean =>
  code === 'too_many' && (details.retryAfterMs ?? 0) > 60_000

export const noUploads = (): HttpError => new HttpError(422, 'no_uploads', NO_UPLOADS)

/** @param inputBytes the largest batch that the node takes */
export const pieceBytesOf = (inputBytes: number): number =>
  Math.max(1, Math.min(UPLOAD.pieceBytes, inputBytes - UPLOAD.headBytes))

export interface UploadUser {
  /** Runs a message as a new request. */
  submit(message: Uint8Array): Promise<Answered>
  /** The same, even if the caller has gone. */
  submitAlone(message: Uint8Array): Promise<unknown>
  ending: Signal
}

export class UploadSender {
  private readonly user: UploadUser
  readonly #key = randomBytes(16).toString('hex')
  /** True while the contract may hold bytes of this upload. */
  #needsCancel = false

  constructor(user: UploadUser) {
    this.user = user
  }

  async begin(size: number, about: Uint8Array): Promise<StepAnswer> {
    this.#needsCancel = true
    const answer = await this.#send(`begin ${size}`, about).catch((error: unknown) => {
      if (!(error instanceof HttpError) || !(error.code === 'contract_error' || isLongWait(error))) throw error
      this.#needsCancel = false
      if (error.message.startsWith(TOO_MANY))
        throw new HttpError(429, 'too_many', `${TOO_MANY}: send fewer at once, and repeat this one`, {
          retryAfterMs: 2000
        })
      throw error.message === NOT_TEXT && isUtf8(about) ? noUploads() : error
    })
    this.#needsCancel = answer.received === 0 || answer.sealed === true
    if (!this.#needsCancel) throw noUploads()
    return answer
  }

  async store(offset: number, piece: Buffer): Promise<void> {
    if ((await this.#send(`piece ${offset}`, piece)).received !== offset + piece.length)
      throw new HttpError(502, 'bad_response', 'the contract has not stored a piece of the file: upload it again')
  }

  encodeEnd(message: Uint8Array): Uint8Array {
    return encodeStep(this.#key, 'end 0', message)
  }

  /** Nobody awaits this. If it fails, the contract drops the upload later. */
  cancel(): void {
    if (this.#needsCancel) this.user.submitAlone(encodeStep(this.#key, 'cancel 0')).catch(() => {})
    this.#needsCancel = false
  }

  /** Only the last step can leave the outcome unknown, and it may still run. */
  cancelAfter(error: unknown): void {
    if (error instanceof HttpError && error.details.effect !== 'unknown') this.cancel()
  }

  /** Sends a step that may run twice. */
  async #send(step: string, body: Uint8Array): Promise<StepAnswer> {
    const message = encodeStep(this.#key, step, body)
    for (let attempt = 1; ; attempt++) {
      const isLast = attempt === UPLOAD.attempts
      const answered = await this.user.submit(message).catch((error: unknown) => {
        if (!(error instanceof HttpError) || !(TRANSIENT.includes(error.status) || error.code === 'key_reused'))
          throw error
        if (isLongWait(error)) throw error
        return { code: error.code }
      })
      if ('answers' in answered) {
        const [answer = null] = answered.answers
        const wasRun = answered.notRunFrom === undefined && (answer === null || !saysBehindJobs(answer))
        if (answer?.kind !== 'error') return Object(tryParseJson(Buffer.from(answer?.payload ?? []).toString()))
        if (wasRun) throw errorOfRequest(answer)
      }
      this.user.ending.throwIfAborted()
      if (isLast) {
        const reason = `no ledger has stored the next piece of the file (${'code' in answered ? answered.code : 'busy'}): upload it again`
        throw new HttpError(503, 'busy', reason, { retryAfterMs: 1000 })
      }
      await delay(backoffAfter(attempt - 1, { firstMs: UPLOAD.pauseMs }))
    }
  }
}
