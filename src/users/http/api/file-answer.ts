/**
 * Serves a download from `/v1/read`. A contract answers a read with a file by sending a short offer that describes it.
 * The node then repeats the read for each part of the file, and streams the parts with support for ranges and ETags.
 * See protocols/files.md.
 */
import { createHash, randomBytes } from 'node:crypto'
import { answerOfRead } from '../../../base/codec/frames.ts'
import { tryParseJson } from '../../../base/util/json.ts'
import { HttpError } from '../errors.ts'
import type { Exchange } from '../exchange.ts'
import { checkIfMatch, findRange, isCached } from '../ranges.ts'
import { contractError } from './answers.ts'
import { headersOfFile } from './file-headers.ts'

/** A download holds this much memory, and each part costs one read. */
const PART_BYTES = 1024 * 1024
const OFFER = Buffer.from('\x1efile json ')

/** Runs the caller's read again, with these bytes before its message. Rejects with an HttpError. */
export type ReadAgain = (prefix: Buffer) => Promise<Buffer>

interface Part {
  name: string
  type: string
  size: number
  /** Derived from the content, the name and the type. */
  etag: string
  bytes: Uint8Array
}

/**
 * Returns false, and sends nothing, unless the contract has answered with a file. A contract without a library may echo
 * text that users wrote, so an offer alone proves nothing. The contract must also answer a request for a part under a
 * random id, which no user can know.
 */
export async function sendIfFile(exchange: Exchange, output: Buffer, read: ReadAgain): Promise<boolean> {
  if (!output.subarray(0, OFFER.length).equals(OFFER)) return false
  const ask = async (start: number, length: number): Promise<Part | null> => {
    const id = randomBytes(16).toString('hex')
    const answer = await read(Buffer.from(`\x1e${id} part ${start} ${length} `))
    if (answer.toString('latin1', 0, id.length + 2) !== `\x1e${id} `) return null
    const { kind, payload } = answerOfRead(answer)
    if (kind === 'error') throw contractError(payload)
    return kind === 'bytes' ? parsePart(payload, start, length) : null
  }
  const isPlainGet = exchange.method !== 'HEAD' && !exchange.header('range') && !exchange.header('if-none-match')
  const first = await ask(0, isPlainGet ? PART_BYTES : 0)
  if (first === null) return false
  await sendFile(exchange, first, ask)
  return true
}

async function sendFile(exchange: Exchange, first: Part, ask: (start: number, length: number) => Promise<Part | null>) {
  const { size, etag } = first
  // The contract is asked again before a browser uses its copy, and no shared cache keeps one.
  const headers = { 'Accept-Ranges': 'bytes', 'Cache-Control': 'private, no-cache', ETag: etag }
  const isGet = exchange.method !== 'POST'
  if (isGet) checkIfMatch(exchange, etag)
  if (isGet && isCached(exchange, etag)) return await exchange.send(304, headers)
  const range = isGet ? findRange(exchange, size, etag) : null
  const { start, end } = range ?? { start: 0, end: size - 1 }
  const fetchPart = async (at: number): Promise<Uint8Array> => {
    const part = await ask(at, Math.min(PART_BYTES, end + 1 - at))
    if (part?.etag === etag) return part.bytes
    throw new HttpError(503, 'read_unavailable', 'the file has just changed: ask again', { retryAfterMs: 1000 })
  }
  const isSettled = first.bytes.length > 0 || size === 0 || exchange.method === 'HEAD'
  let bytes: Uint8Array | null = isSettled ? first.bytes : await fetchPart(start)
  exchange.begin(range === null ? 200 : 206, {
    ...headers,
    ...headersOfFile(first),
    'Content-Length': end + 1 - start,
    ...(range && { 'Content-Range': `bytes ${start}-${end}/${size}` })
  })
  if (exchange.method === 'HEAD') return
  let at = start
  while (bytes !== null) {
    const isSent = await exchange.write(bytes)
    if (!isSent) break
    at += bytes.length
    if (at > end) return
    bytes = await fetchPart(at).catch((error: unknown) => (error instanceof HttpError ? null : Promise.reject(error)))
  }
  // A broken download is better than one that mixes two versions. The caller can go on with a range.
  exchange.terminate()
}

function parsePart(payload: Uint8Array, start: number, length: number): Part | null {
  const headEnd = payload.indexOf(0x0a)
  const head = Buffer.from(payload.subarray(0, Math.max(0, headEnd)))
  const { name, type, size, hash }: Record<string, unknown> = Object(tryParseJson(head.toString()))
  if (typeof name !== 'string' || typeof type !== 'string' || typeof hash !== 'string') return null
  if (typeof size !== 'number' || !Number.isSafeInteger(size) || size < 0) return null
  const bytes = payload.subarray(headEnd + 1)
  if (bytes.length !== Math.max(0, Math.min(length, size - start))) return null
  const tag = createHash('sha256')
    .update(JSON.stringify([name, type, size, hash]))
    .digest('hex')
  return { name, type, size, etag: `"${tag.slice(0, 32)}"`, bytes }
}
