/**
 * Implements `client.download` (protocols/files.md). The first read brings all of a computed file. Any other file takes
 * one more read for each part. Reads fail over, and are verified at an untrusted node, and so the download is too. All
 * parts must name the same version of the file.
 */
import { bytesToHex, concatBytes, randomBytes } from '@noble/hashes/utils.js'
import {
  encodeQuestion,
  encodeUnescapedMark,
  FILE_CHANGED,
  type FileHead,
  type FilePart,
  isSameVersion,
  NO_FILE,
  OPENING,
  type PartQuestion,
  parsePart
} from '../../base/codec/file-parts.ts'
import { answerOfRead, decodeText, isSameBytes } from '../../base/codec/frames.ts'
import { ReconnectBackoff } from '../backoff.ts'
import { HotPocketClientError } from '../errors.ts'
import { decodeAnswer } from '../frames.ts'
import type { ReadOptions } from '../reading.ts'

/** The options of `download`. `timeoutMs` applies to each part. */
export interface DownloadOptions extends ReadOptions {
  /** Gets the number of bytes that have arrived so far, and the file's size. */
  onProgress?: ((received: number, size: number) => void) | undefined
  /** Takes the bytes, so that the client holds only one part at a time. It is closed at the end, and aborted after a failure. */
  to?: WritableStream<Uint8Array> | undefined
}

export type FileFacts = Pick<File, 'name' | 'type' | 'size'>
type Read = (input: Uint8Array, isOpening: boolean) => Promise<Uint8Array>

/** Each opening may bring 7 MiB, and a node closes a connection for which more than 32 MiB wait. */
export const OPENINGS_AT_ONCE = 4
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
  // By the id, a node knows which download the contract has just allowed.
  const id = bytesToHex(randomBytes(16))
  const ask = (start: number, length: number) => readPart(read, line, { id, start, length })
  const opening = await retry(() => ask(OPENING, 0), signal)
  let { head } = opening
  let received = 0
  const keep = async ({ bytes }: FilePart): Promise<void> => {
    received += bytes.length
    // A view of the node's message would give away the connection's tag.
    await take(bytes.slice())
    onProgress?.(received, head.size)
  }
  if (opening.bytes.length === head.size) await keep(opening)
  for (let length = PART_BYTES.first; received < head.size;) {
    const askedMs = performance.now()
    const part = await retry(() => ask(received, length), signal)
    const tookMs = performance.now() - askedMs
    // The first bytes choose the version, so a file of one part may change at any time.
    if (received === 0) head = part.head
    if (!isSameVersion(part.head, head)) throw badAnswer(FILE_CHANGED)
    await keep(part)
    if (tookMs < PART_MS.short) length = Math.min(2 * length, PART_BYTES.most)
    else if (tookMs > PART_MS.long) length = Math.max(length / 2, PART_BYTES.least)
  }
  return factsOf(head)
}

async function readPart(read: Read, line: Uint8Array, question: PartQuestion): Promise<FilePart> {
  const output = await read(concatBytes(encodeQuestion(question), line), question.start === OPENING)
  const part = parsePart(payloadOf(output, question.id), question)
  if (part === null) throw badAnswer(NOT_A_FILE)
  return part
}

function payloadOf(output: Uint8Array, id: string): Uint8Array {
  const mark = encodeUnescapedMark(id)
  if (isSameBytes(output.subarray(0, mark.length), mark)) return output.subarray(mark.length)
  const frame = answerOfRead(output)
  if (frame.kind === 'error' && decodeText(frame.payload) === NO_FILE) throw badAnswer(NOT_A_FILE)
  // This throws the contract's refusal.
  const payload = decodeAnswer(frame)
  if (frame.id !== id || !(payload instanceof Uint8Array)) throw badAnswer(NOT_A_FILE)
  return payload
}

function factsOf({ name, type, size }: FileHead): FileFacts {
  // Another user has chosen the name, and the caller may well save the file under it.
  return {
    name: name.replace(/[/\\]/g, '_'),
    size,
    type: INERT_TYPE.exec(type.toLowerCase())?.[0] ?? 'application/octet-stream'
  }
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
