/**
 * Implements `client.download`, with one read for each part of the file (protocols/files.md). Reads fail over, and are
 * verified at an untrusted node, and so the download is too. All parts must name the same version of the file.
 */
import { bytesToHex, concatBytes, randomBytes } from '@noble/hashes/utils.js'
import { answerOfRead, decodeText, encodeText } from '../../base/codec/frames.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { ReconnectBackoff } from '../backoff.ts'
import { HotPocketClientError } from '../errors.ts'
import { decodeAnswer } from '../frames.ts'
import type { ReadOptions } from '../reading.ts'

/** The options of `download`. `timeoutMs` applies to each part. */
export interface DownloadOptions extends ReadOptions {
  /** Gets the number of bytes that have arrived so far, and the file's size. */
  onProgress?: ((received: number, size: number) => void) | undefined
  /** Takes the bytes, so that the client holds only one part of up to 1 MiB. It is closed at the end, and aborted after a failure. */
  to?: WritableStream<Uint8Array> | undefined
}

export type FileFacts = Pick<File, 'name' | 'type' | 'size'>
type Read = (input: Uint8Array) => Promise<Uint8Array>

const PART_BYTES = { least: 32 * 1024, first: 256 * 1024, most: 1024 * 1024 }
/** The connection's other calls wait behind a part, so parts shrink on a slow link. */
const PART_MS = { short: 2000, long: 5000 }
/** A large file takes many reads, and must not be lost with one of them. */
const RETRIES = { count: 5, codes: ['busy', 'closed', 'unproven'], minDelayMs: 250, maxDelayMs: 2000 }
/** Another user has chosen the type, and HTML or SVG at an object URL would run with the page's key. */
const INERT_TYPE = /^((image|audio|video)\/[\w.-]+|text\/(plain|csv)|application\/(pdf|json|zip|vnd\.[\w.-]+))(?=;|$)/

const badAnswer = (why: string) => new HotPocketClientError('bad_answer', why)
const NOT_A_FILE = "the contract's answer is not a file: use `read`"

export async function download(read: Read, line: Uint8Array, options: DownloadOptions): Promise<FileFacts> {
  const writer = options.to?.getWriter()
  // A browser keeps blobs outside the page's memory, and moves them to disk if they are many.
  const blobs: Blob[] = []
  try {
    const facts = await readParts(read, line, options, (bytes) => writer?.write(bytes) ?? blobs.push(new Blob([bytes])))
    await writer?.close()
    return writer ? facts : new File(blobs, facts.name, facts)
  } catch (error) {
    await writer?.abort(error).catch(() => {})
    throw error
  }
}

async function readParts(
  read: Read,
  line: Uint8Array,
  { onProgress, signal = new AbortController().signal }: DownloadOptions,
  take: (bytes: Uint8Array<ArrayBuffer>) => unknown
): Promise<FileFacts> {
  const offer = answerOfRead(await read(line))
  // This throws the contract's refusal.
  decodeAnswer(offer)
  if (offer.id !== 'file') throw badAnswer(NOT_A_FILE)
  let version: string | undefined
  for (let start = 0, length = PART_BYTES.first; ;) {
    const askedMs = performance.now()
    const { head, facts, bytes } = await retry(() => readPart(read, line, start, length), signal)
    const tookMs = performance.now() - askedMs
    version ??= head
    if (head !== version) throw badAnswer('the file has changed during its download: try again')
    start += bytes.length
    await take(bytes)
    onProgress?.(start, facts.size)
    if (start === facts.size) return facts
    if (tookMs < PART_MS.short) length = Math.min(2 * length, PART_BYTES.most)
    else if (tookMs > PART_MS.long) length = Math.max(length / 2, PART_BYTES.least)
  }
}

async function readPart(read: Read, line: Uint8Array, start: number, length: number) {
  const id = bytesToHex(randomBytes(16))
  const frame = answerOfRead(await read(concatBytes(encodeText(`\x1e${id} part ${start} ${length} `), line)))
  const payload = decodeAnswer(frame)
  if (frame.id !== id || !(payload instanceof Uint8Array)) throw badAnswer(NOT_A_FILE)
  const bytesAt = payload.indexOf(0x0a) + 1
  const [head, bytes] = [decodeText(payload.subarray(0, bytesAt)), payload.slice(bytesAt)]
  const { name, type, size }: Record<string, unknown> = Object(tryParseJson(head))
  if (typeof name !== 'string' || typeof type !== 'string' || typeof size !== 'number') throw badAnswer(NOT_A_FILE)
  if (size < 0 || bytes.length !== Math.max(0, Math.min(length, size - start))) throw badAnswer(NOT_A_FILE)
  // Another user has chosen the name, and the caller may well save the file under it.
  const facts = {
    name: name.replace(/[/\\]/g, '_'),
    size,
    type: INERT_TYPE.exec(type.toLowerCase())?.[0] ?? 'application/octet-stream'
  }
  return { head, facts, bytes }
}

async function retry<Result>(work: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
  const backoff = new ReconnectBackoff(RETRIES)
  for (let left = RETRIES.count; ; left--) {
    try {
      return await work()
    } catch (error) {
      if (left === 0 || !(error instanceof HotPocketClientError && RETRIES.codes.includes(error.code))) throw error
      await backoff.wait(signal)
    }
  }
}
