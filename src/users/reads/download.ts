/**
 * One download of the file with which a contract answers a read, for HTTP and WebSockets (protocols/files.md).
 *
 * The bytes come from one of three places:
 * - A computed file comes whole with the first read.
 * - The node reads an uploaded file from its state, and repeats the read only to see that it is still allowed.
 * - Otherwise each part costs a read. That is for a computed file that exceeds an answer, and for an older library.
 *
 * A contract without a library may echo what users wrote, so only an answer under a random id, which no user knows,
 * counts as a file. All parts are of the version that the first answer has named.
 */

import { randomUUID } from 'node:crypto'
import {
  encodeQuestion,
  FILE_CHANGED,
  type FileHead,
  type FilePart,
  isSameVersion,
  NO_FILE,
  OPENING,
  PART_BYTES,
  type PartQuestion,
  parsePart
} from '../../base/codec/file-parts.ts'
import { answerOfRead } from '../../base/codec/frames.ts'
import { type ReadAnswer, ReadError, type Upload } from './types.ts'

/** An upload is sent for this long after the contract has allowed it. That leaves half a second for the next read. */
const CONSENT_MS = 500
const OFFER = Buffer.from('\x1efile json ')

/** Runs the caller's read, with `prefix` before its message, and with the option `download`. */
export type RunRead = (prefix: Uint8Array, download: string) => Promise<ReadAnswer>

/** The contract has refused a later read of a download. */
export class DownloadRefused extends Error {
  readonly payload: Uint8Array

  constructor(payload: Uint8Array) {
    super('the contract has refused a download')
    this.payload = payload
  }
}

const newId = (): string => randomUUID().replaceAll('-', '')

const joinOutputs = ({ outputs }: ReadAnswer): Buffer => Buffer.concat(outputs)

/** Its methods reject with a DownloadRefused, a ReadError, or an error of `RunRead`. */
export class Download {
  readonly head: FileHead
  /** All of a computed file. */
  readonly content: Uint8Array | null
  readonly #run: RunRead
  readonly #upload: Upload | null = null
  #allowedMs = performance.now()

  private constructor(run: RunRead, { head, bytes }: FilePart, { findUpload }: ReadAnswer) {
    this.#run = run
    this.head = head
    this.content = bytes.length === head.size ? bytes : null
    if (head.stored === undefined || this.content !== null) return
    this.#upload = findUpload?.(head.stored, head.size) ?? null
    if (this.#upload === null) throw new ReadError('failed', 'the contract has named a file that its state lacks')
  }

  /** Runs the read. Returns its output instead if the answer is not a file. */
  static async open(run: RunRead): Promise<Download | Buffer> {
    const id = newId()
    const first = await run(new Uint8Array(), id)
    const output = joinOutputs(first)
    // An older library ignores the option, and knows no opening. A small file must still come with one read.
    const isOffer = output.subarray(0, OFFER.length).equals(OFFER)
    const question = isOffer ? { id, start: 0, length: PART_BYTES } : { id, start: OPENING, length: 0 }
    const answer = isOffer ? await run(encodeQuestion(question), id) : first
    const part = partOf(isOffer ? joinOutputs(answer) : output, question)
    return part === null ? output : new Download(run, part, answer)
  }

  get isUpload(): boolean {
    return this.#upload !== null
  }

  /** Lends a range within the file to `use`, whose result it returns. Only `content` has ranges above 1 MiB. */
  async lend(start: number, end: number, use: (bytes: Uint8Array) => Promise<boolean>): Promise<boolean> {
    if (this.content !== null) return await use(this.content.subarray(start, end))
    if (this.#upload === null) return await use(await this.askContract(start, end - start))
    await this.checkConsent()
    const result = await this.#upload.lend(start, end, use)
    if (result !== null) return result
    await this.askContract(0, 0)
    throw new ReadError('unavailable', 'this node has no intact copy of the file: try again, or ask another node')
  }

  /** Asks the contract again, unless it has just allowed the upload that is being sent. */
  async checkConsent(): Promise<void> {
    if (this.#upload === null || performance.now() - this.#allowedMs < CONSENT_MS) return
    await this.askContract(0, 0)
    this.#allowedMs = performance.now()
  }

  /** Runs the read again, for these bytes. */
  async askContract(start: number, length: number): Promise<Uint8Array> {
    const question = { id: newId(), start, length }
    const part = partOf(joinOutputs(await this.#run(encodeQuestion(question), question.id)), question)
    if (part === null) throw new DownloadRefused(Buffer.from(NO_FILE))
    if (!isSameVersion(part.head, this.head)) throw new ReadError('unavailable', FILE_CHANGED)
    return part.bytes
  }
}

function partOf(output: Buffer, question: PartQuestion): FilePart | null {
  if (output.toString('latin1', 0, question.id.length + 2) !== `\x1e${question.id} `) return null
  const { kind, payload } = answerOfRead(output)
  if (kind === 'error') throw new DownloadRefused(payload)
  return kind === 'bytes' ? parsePart(payload, question) : null
}
