/**
 * Serves a read's response that is too large for one message, such as a video, as a series of parts. The node asks for
 * each part by a read of its own, which may reach another adapter, so all that must be remembered travels in a cursor.
 *
 * Invariant: a part comes only from a version of the file that is known to begin with all the bytes sent so far. So the
 * parts add up to one response of the server, and never mix two versions. There are two ways to get a further part:
 *
 * - If the server takes ranges, it is asked for that range. Its validators tell the version, and each copy of the state
 *   gives a file other ones. If other versions have supplied parts since this one last did, it must show those parts too.
 * - Otherwise the request is repeated, and the bytes that were sent already are skipped. They must have the same hash.
 *   That is the last resort: the node usually takes such a response as a file (response-spool.ts).
 *
 * Line ends count twice in a message, so parts differ in length. Each has as many whole blocks as fit.
 */
import { createHash } from 'node:crypto'
import { measureOutput, roomForAnswer } from '../budget.ts'
import type { Filter, Head, Miss, Received } from './exchange.ts'
import { headerOf } from './headers.ts'
import {
  encodePart,
  FIRST_PART,
  HEAD_BYTES_MAX,
  type Header,
  type HttpRequest,
  RESPONSE_BYTES_MAX,
  SPOOL_BYTES_MAX,
  SPOOL_NAME
} from './message.ts'
import { ResponseSpool, SPOOL_FOLDER } from './response-spool.ts'
import { fitsLedger } from './responses.ts'

export const BLOCK_BYTES = 512 * 1024
const CURSOR = /^(\d{1,15}|)\.(\d{1,15})((?:\.[\w-]{24}[1-9]\d{0,8})+)$/
/** The node takes no longer cursor. That is room for about eight marks. */
const CURSOR_LENGTH_MAX = 256
const DIGEST_LENGTH = 16
const VERSION_LENGTH = 8
/** Stands for the version of a response that cannot be fetched by ranges. */
const NO_VERSION = '-'.repeat(VERSION_LENGTH)
/** A date has whole seconds, so a file that is younger than this may change again and keep it. */
const YOUNG_MS = 2000
const CONTENT_RANGE = /^bytes (\d{1,15})-(\d{1,15})\/(\d{1,15})$/

/** How far one version of the file is known to agree with what has been sent. */
interface Mark {
  /** The hash of the version's validators. */
  version: string
  blocks: number
  /** The hash of the last of these blocks and of the hash before it. */
  digest: string
}

interface Cursor {
  /** The length of the whole body, if the server has announced it. */
  length: number | null
  /** Where the body begins in its file. That is 0, unless the caller has asked for a range. */
  start: number
  /** The mark of the version that has supplied the last part, so it covers all that has been sent. */
  sent: Mark
  /** The marks of other versions, the latest first. */
  earlier: Mark[]
}

const BEGINNING: Mark = { version: NO_VERSION, blocks: 0, digest: '' }

export type Send = (request: HttpRequest, filter?: Filter) => Promise<Received | Miss>
/** `header` tells the node how to go on. It is null for a response that is whole. */
export type Part = { response: Received; header: Header | null }

const hashOf = (before: string, bytes: Buffer | string, length: number): string =>
  createHash('sha256').update(before).update(bytes).digest('base64url').slice(0, length)

function parseCursor(text: string): Cursor | null {
  const [, length, start, marks = ''] = CURSOR.exec(text.replace(SPOOL_NAME, '')) ?? []
  const [sent, ...earlier] = marks.split('.').slice(1).map(parseMark)
  return sent === undefined ? null : { length: length ? Number(length) : null, start: Number(start), sent, earlier }
}

function parseMark(text: string): Mark {
  const end = VERSION_LENGTH + DIGEST_LENGTH
  return {
    version: text.slice(0, VERSION_LENGTH),
    digest: text.slice(VERSION_LENGTH, end),
    blocks: Number(text.slice(end))
  }
}

/** Leaves out the oldest marks if there is no room for them. */
function encodeCursor({ length, start, sent, earlier }: Cursor): string {
  const marks = [sent, ...earlier].map(({ version, digest, blocks }) => `${version}${digest}${blocks}`)
  const text = [length ?? '', start, ...marks].join('.')
  return text.length > CURSOR_LENGTH_MAX ? text.slice(0, text.lastIndexOf('.', CURSOR_LENGTH_MAX)) : text
}

function describe({ status, headers }: Head): Pick<Cursor, 'length' | 'start'> & Pick<Mark, 'version'> {
  const announced = headerOf(headers, 'content-length')
  const length = /^\d{1,15}$/.test(announced ?? '') ? Number(announced) : null
  const range = status === 206 ? CONTENT_RANGE.exec(headerOf(headers, 'content-range') ?? '') : null
  const takesRanges = range !== null || (status === 200 && headerOf(headers, 'accept-ranges') === 'bytes')
  const validators = ['etag', 'last-modified'].flatMap((name) => headerOf(headers, name) ?? [])
  const isYoung = Math.abs(Date.now() - Date.parse(headerOf(headers, 'last-modified') ?? '')) < YOUNG_MS
  const hasVersion = takesRanges && length !== null && validators.length > 0 && !isYoung
  // A cursor of an adapter that counts in other blocks must match no version.
  const version = hasVersion
    ? hashOf(`${BLOCK_BYTES} ${range?.[3] ?? length}`, JSON.stringify(validators), VERSION_LENGTH)
    : NO_VERSION
  return { length, start: Number(range?.[1] ?? 0), version }
}

/**
 * @param version that of the response
 * @param file has the whole body
 */
function toPart(
  response: Received,
  version: string,
  cursor: Cursor,
  hasMore: boolean,
  file: string | null = null
): Part {
  let { blocks, digest } = cursor.sent
  let [bytes, room] = [0, roomForAnswer() - 2 * HEAD_BYTES_MAX]
  while (bytes < response.body.length) {
    const block = response.body.subarray(bytes, bytes + BLOCK_BYTES)
    room -= measureOutput(block)
    if (room < 0) break
    bytes += block.length
    digest = hashOf(digest, block, DIGEST_LENGTH)
    blocks++
  }
  const earlier = [cursor.sent, ...cursor.earlier].filter((mark) => ![version, NO_VERSION].includes(mark.version))
  const isLast = !hasMore && bytes === response.body.length
  const next = isLast
    ? null
    : encodeCursor({ ...cursor, sent: { version, blocks, digest }, earlier }) + (file === null ? '' : `~${file}`)
  const body = response.body.subarray(0, bytes)
  return { response: { ...response, body, isCut: false }, header: encodePart({ length: cursor.length, next }) }
}

/** Sends a request whose body begins at the mark `from`, and skips it up to `to`. `fits` tells if those bytes were sent. */
async function sendAndSkip(
  send: Send,
  request: HttpRequest,
  from: Mark,
  to: Mark
): Promise<{ response: Received | Miss; fits: boolean }> {
  let position = from.blocks * BLOCK_BYTES
  let { digest } = from
  let hash = createHash('sha256').update(digest)
  const response = await send(request, (chunk) => {
    let rest = chunk
    while (rest.length > 0 && position < to.blocks * BLOCK_BYTES) {
      const piece = rest.subarray(0, BLOCK_BYTES - (position % BLOCK_BYTES))
      rest = rest.subarray(piece.length)
      position += piece.length
      hash.update(piece)
      if (position % BLOCK_BYTES !== 0) continue
      digest = hash.digest('base64url').slice(0, DIGEST_LENGTH)
      hash = createHash('sha256').update(digest)
    }
    return rest
  })
  return { response, fits: digest === to.digest }
}

/**
 * Returns null if the server does not give that range of the same file.
 *
 * @param from the mark of the version that the server is expected to have
 */
async function fetchByRange(
  send: Send,
  request: HttpRequest,
  cursor: Cursor,
  from = cursor.sent
): Promise<Part | Miss | null> {
  const sentBytes = cursor.sent.blocks * BLOCK_BYTES
  const left = (cursor.length ?? 0) - sentBytes
  if (left <= 0 || (from.version === NO_VERSION && cursor.earlier.length === 0)) return null
  const first = cursor.start + from.blocks * BLOCK_BYTES
  const bytes = Math.min(left, RESPONSE_BYTES_MAX)
  const headers = request.headers.filter(([name]) => name !== 'range' && !name.startsWith('if-'))
  headers.push(['range', `bytes=${first}-${cursor.start + sentBytes + bytes - 1}`])
  const { response, fits } = await sendAndSkip(send, { ...request, headers }, from, cursor.sent)
  if (typeof response === 'string') return response
  const { start, version } = describe(response)
  if (version === NO_VERSION || start !== first || !fits || response.isCut || response.body.length !== bytes)
    return null
  if (version === from.version) return toPart(response, version, cursor, left > bytes)
  const mark = from === cursor.sent && cursor.earlier.find((each) => each.version === version)
  return mark ? await fetchByRange(send, request, cursor, mark) : null
}

async function fetchBySkipping(send: Send, request: HttpRequest, cursor: Cursor): Promise<Part | Miss | 'changed'> {
  const { response, fits } = await sendAndSkip(send, request, BEGINNING, cursor.sent)
  if (typeof response === 'string') return response
  const { length, start, version } = describe(response)
  if (!fits || length !== cursor.length || start !== cursor.start) return 'changed'
  return toPart(response, version, cursor, response.isCut)
}

/**
 * Fetches a response, or the part of it that the cursor names. Returns `changed` if the earlier parts no longer fit.
 *
 * @param cursorText undefined if the node takes no parts
 */
export async function fetchPart(
  send: Send,
  request: HttpRequest,
  cursorText: string | undefined,
  spoolFolder = SPOOL_FOLDER
): Promise<Part | Miss | 'changed'> {
  if (cursorText !== undefined && cursorText !== FIRST_PART) {
    const cursor = parseCursor(cursorText)
    if (cursor === null) return 'changed'
    return (await fetchByRange(send, request, cursor)) ?? (await fetchBySkipping(send, request, cursor))
  }
  const spool = new ResponseSpool(spoolFolder, (head) => {
    const { length, version } = describe(head)
    const takesRanges = request.method === 'GET' && version !== NO_VERSION
    return cursorText !== undefined && !takesRanges && (length ?? 0) <= SPOOL_BYTES_MAX
  })
  try {
    const collected = await send(request, spool.filter)
    if (typeof collected === 'string') return collected
    const response = { ...collected, isCut: collected.isCut || spool.hasMore }
    if (cursorText === undefined || fitsLedger(response, request)) return { response, header: null }
    const { length, start, version } = describe(response)
    return toPart(
      response,
      version,
      { length, start, sent: BEGINNING, earlier: [] },
      response.isCut,
      spool.complete(response)
    )
  } finally {
    spool.close()
  }
}
