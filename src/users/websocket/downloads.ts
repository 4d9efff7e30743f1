/**
 * Answers a client's questions for the parts of files (protocols/files.md) in the contract's place, so that the node
 * sends an upload by itself. The client knows its question's id, so that id never reaches the contract.
 *
 * A connection holds at most one part of an upload: the next is read when that has left.
 */
import { encodeUnescapedMark, OPENING, PART_BYTES, type PartQuestion } from '../../base/codec/file-parts.ts'
import { answerOfRead, encodeFrame } from '../../base/codec/frames.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { Mutex } from '../../base/util/mutex.ts'
import { Download, DownloadRefused } from '../reads/download.ts'
import { READS_PER_CONNECTION, type ReadAnswer, ReadError } from '../reads/types.ts'

// biome-ignore lint/suspicious/noControlCharactersInRegex: the question begins as a frame does
const QUESTION = /^\x1e([0-9a-f]{32}) part (\d{1,15}) (\d{1,15}) /
const QUESTION_BYTES_MAX = 71
/** What a connection makes the node remember. A download that was forgotten costs one more read. */
const REMEMBERED = { downloads: 16, bytes: 32 * 1024 }
/** Bounds the memory of the questions that wait. A longer one is left to the contract. */
const MESSAGE_BYTES_MAX = 16 * 1024

type Read = (content: Uint8Array, download: string) => Promise<ReadAnswer>
/** Sends the pieces as the read's one output, and resolves when they have left. */
type Reply = (...pieces: Uint8Array[]) => Promise<boolean>

export class ConnectionDownloads {
  readonly #read: Read
  /** By the id, which is the same in all questions of a download. None of them holds bytes. */
  readonly #open = new BoundedMap<string, { message: Buffer; download: Download }>(REMEMBERED.downloads, {
    max: REMEMBERED.bytes,
    of: ({ message, download }) => message.length + JSON.stringify(download.head).length
  })
  readonly #sending = new Mutex()
  #unanswered = 0

  constructor(read: Read) {
    this.#read = read
  }

  /** Returns null if the read is no question. Otherwise the promise rejects if there was no reply. */
  take(content: Buffer, reply: Reply): Promise<void> | null {
    if (content[0] !== 0x1e || content.length > MESSAGE_BYTES_MAX) return null
    const [prefix, id, start, length] = QUESTION.exec(content.toString('latin1', 0, QUESTION_BYTES_MAX)) ?? []
    if (prefix === undefined || id === undefined) return null
    if (this.#unanswered >= READS_PER_CONNECTION)
      return Promise.reject(new ReadError('busy', 'too many downloads wait'))
    this.#unanswered++
    const question = { id, start: Number(start), length: Math.min(Number(length), PART_BYTES) }
    // A view would keep the socket's whole buffer alive.
    return this.#answer(question, Buffer.from(new Uint8Array(content.subarray(prefix.length)).buffer), reply)
      .catch((error: unknown) => {
        this.#open.delete(id)
        if (!(error instanceof DownloadRefused)) throw error
        void reply(encodeFrame({ id, kind: 'error', payload: error.payload }))
      })
      .finally(() => this.#unanswered--)
  }

  async #answer({ id, start, length }: PartQuestion, message: Buffer, reply: Reply): Promise<void> {
    const known = this.#open.get(id)
    // Only reads and the disk pace a connection's questions, so one that brings no bytes costs a read.
    const download =
      length > 0 && known?.message.equals(message) && start < known.download.head.size
        ? known.download
        : await Download.open((prefix, download) => this.#read(Buffer.concat([prefix, message]), download))
    if (!(download instanceof Download)) {
      const { kind, payload } = answerOfRead(download)
      if (kind === 'error') throw new DownloadRefused(payload)
      return void reply()
    }
    const { head, content } = download
    const end = Math.min(start + length, head.size)
    if (content === null && (start === OPENING || end < head.size)) this.#open.set(id, { message, download })
    else this.#open.delete(id)
    const send = (bytes: Uint8Array) => reply(encodeUnescapedMark(id), Buffer.from(`${JSON.stringify(head)}\n`), bytes)
    if (content !== null) void send(start === OPENING ? content : content.subarray(start, end))
    else if (start >= end) void send(new Uint8Array())
    else if (download.isUpload) await this.#sending.run(() => download.lend(start, end, send))
    else void send(await download.askContract(start, end - start))
  }
}
