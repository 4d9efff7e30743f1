/**
 * Serves a read's response that is too large for one message, such as a video, as a series of parts. The node asks for
 * each part by a read of its own, which may reach another adapter, so all that must be remembered travels in a cursor.
 *
 * Invariant: the parts add up to one response of the server, and never mix two versions of a file. There are two ways
 * to get a further part:
 *
 * - If the server takes ranges, it is asked for that range. The answer must have validators that are known to
 *   belong to this version. Each copy of the state gives a file other ones, so the cursor collects them.
 * - Otherwise the request is repeated, and the bytes that were sent already are skipped. They must have the same hash.
 */
import { createHash } from 'node:crypto'
import type { Miss, Received } from './exchange.js'
import { headerOf } from './headers.js'
import { encodePart, FIRST_PART, type Header, type HttpRequest, RESPONSE_BYTES_MAX as PART_BYTES } from './message.js'

const CURSOR = /^([1-9]\d{0,8})\.([\w-]{43})\.(\d{1,15}|)\.(\d{1,15})\.((?:[\w-]{16}){0,8})$/
/** The node takes a cursor of at most 256 characters. */
const VERSION = /.{16}/g
const VERSIONS_MAX = 8
/** A date has whole seconds, so a file that is younger than this may change again and keep it. */
const YOUNG_MS = 2000
const CONTENT_RANGE = /^bytes (\d{1,15})-(\d{1,15})\/(\d{1,15})$/

interface Cursor {
  /** How many parts have been sent. */
  parts: number
  /** The hash of the last part and of the hash before it. */
  digest: string
  /** The length of the whole body, if the server has announced it. */
  length: number | null
  /** Where the body begins in its file. That is 0, unless the caller has asked for a range. */
  start: number
  /** The hashes of this version's validators, the latest first. A response that cannot be fetched by ranges has none. */
  versions: string[]
}

export type Send = (request: HttpRequest, filter?: (chunk: Buffer) => Buffer) => Promise<Received | Miss>
/** `header` tells the node how to go on. It is null for a response that is whole. */
export type Part = { response: Received; header: Header | null }

const hashOf = (before: string, bytes: Buffer | string): string =>
  createHash('sha256').update(before).update(bytes).digest('base64url')

function parseCursor(text: string): Cursor | null {
  const [, parts, digest = '', length, start, hashes = ''] = CURSOR.exec(text) ?? []
  if (parts === undefined) return null
  const versions = hashes.match(VERSION) ?? []
  return { parts: Number(parts), digest, length: length ? Number(length) : null, start: Number(start), versions }
}

/** Describes a response as a cursor before its first part. */
function describe({ status, headers }: Received): Cursor {
  const announced = headerOf(headers, 'content-length')
  const length = /^\d{1,15}$/.test(announced ?? '') ? Number(announced) : null
  const range = status === 206 ? CONTENT_RANGE.exec(headerOf(headers, 'content-range') ?? '') : null
  const takesRanges = range !== null || (status === 200 && headerOf(headers, 'accept-ranges') === 'bytes')
  const validators = ['etag', 'last-modified'].flatMap((name) => headerOf(headers, name) ?? [])
  const isYoung = Math.abs(Date.now() - Date.parse(headerOf(headers, 'last-modified') ?? '')) < YOUNG_MS
  const hasVersion = takesRanges && length !== null && validators.length > 0 && !isYoung
  const versions = hasVersion ? [hashOf(`${range?.[3] ?? length}`, JSON.stringify(validators)).slice(0, 16)] : []
  return { parts: 0, digest: '', length, start: Number(range?.[1] ?? 0), versions }
}

function toPart(response: Received, { parts, digest, length, start, versions }: Cursor, hasMore: boolean): Part {
  const next = hasMore
    ? [parts + 1, hashOf(digest, response.body), length ?? '', start, versions.join('')].join('.')
    : null
  return { response: { ...response, isCut: false }, header: encodePart({ length, next }) }
}

/** Returns null if the server does not give that range of the same file. */
async function fetchByRange(send: Send, request: HttpRequest, cursor: Cursor): Promise<Part | Miss | null> {
  const sent = cursor.parts * PART_BYTES
  const left = (cursor.length ?? 0) - sent
  if (cursor.versions.length === 0 || left <= 0) return null
  const first = cursor.start + sent
  const bytes = Math.min(left, PART_BYTES)
  const headers = request.headers.filter(([name]) => name !== 'range' && !name.startsWith('if-'))
  const response = await send({ ...request, headers: [...headers, ['range', `bytes=${first}-${first + bytes - 1}`]] })
  if (typeof response === 'string') return response
  const { start, versions } = describe(response)
  const isKnown = versions.some((version) => cursor.versions.includes(version))
  if (start !== first || !isKnown || response.isCut || response.body.length !== bytes) return null
  return toPart(response, cursor, left > bytes)
}

async function fetchBySkipping(send: Send, request: HttpRequest, cursor: Cursor): Promise<Part | Miss | 'changed'> {
  let skipped = 0
  let digest = ''
  let hash = createHash('sha256')
  const response = await send(request, (chunk) => {
    let rest = chunk
    while (rest.length > 0 && skipped < cursor.parts * PART_BYTES) {
      const piece = rest.subarray(0, PART_BYTES - (skipped % PART_BYTES))
      rest = rest.subarray(piece.length)
      skipped += piece.length
      hash.update(piece)
      if (skipped % PART_BYTES !== 0) continue
      digest = hash.digest('base64url')
      hash = createHash('sha256').update(digest)
    }
    return rest
  })
  if (typeof response === 'string') return response
  const { length, start, versions } = describe(response)
  if (digest !== cursor.digest || length !== cursor.length || start !== cursor.start) return 'changed'
  const known = [...new Set([...versions, ...cursor.versions])].slice(0, VERSIONS_MAX)
  return toPart(response, { ...cursor, versions: known }, response.isCut)
}

/**
 * Fetches a response, or the part of it that the cursor names. Returns `changed` if the earlier parts no longer fit.
 *
 * @param cursorText undefined if the node takes no parts
 */
export async function fetchPart(
  send: Send,
  request: HttpRequest,
  cursorText: string | undefined
): Promise<Part | Miss | 'changed'> {
  if (cursorText !== undefined && cursorText !== FIRST_PART) {
    const cursor = parseCursor(cursorText)
    if (cursor === null) return 'changed'
    return (await fetchByRange(send, request, cursor)) ?? (await fetchBySkipping(send, request, cursor))
  }
  const response = await send(request)
  if (typeof response === 'string') return response
  if (!response.isCut || cursorText === undefined) return { response, header: null }
  return toPart(response, describe(response), true)
}
