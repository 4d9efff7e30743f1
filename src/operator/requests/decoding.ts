/**
 * Undoes the encodings in which clients and browsers send a message, so that an operator can read and find it as its user
 * has written it. Any user can send any bytes, so whatever does not decode stays as it is, and the work is bounded.
 */
import { isUtf8 } from 'node:buffer'
import { unescape as decodePercent } from 'node:querystring'
import { brotliDecompressSync, unzipSync } from 'node:zlib'
import { deserialize } from 'bson'
import { isSimpleBson } from '../../base/codec/structure.ts'
import { formatBytes } from '../../base/util/format.ts'
import { parseJson } from '../../base/util/json.ts'

/** Escapes and fields beyond these limits stay encoded. */
const LIMITS = { headBytes: 64 * 1024, escapedLength: 1024 * 1024, fields: 1000 }
const INFLATED = { bytes: 4 * 1024 * 1024, ratio: 100, bytesPerLedger: 16 * 1024 * 1024 }
/** See protocols/files.md. */
const UPLOAD_STEP = /^\xffhp-upload\/1 ([0-9a-f]{8})[0-9a-f]{24} (begin|piece|end|cancel) (\d{1,15})\n/
const HTTP_START = /^([A-Z][A-Z_-]* \/\S* HTTP\/1\.[01]|HTTP \d{3})\r?\n/
/** The fields of a form, in the characters that browsers and curl leave unescaped. */
const FORM = /^[\w.*~%+[\]-]+=[\w.*~%+[\]&=-]*\r?\n?$/
/** Decoded, these would look like the end of a line or a string. */
const STRUCTURAL = /[\p{Cc}"\\]/gu

/** What a ledger's messages may still inflate to. The node decodes them without a pause, and does nothing else meanwhile. */
export interface InflateBudget {
  bytes: number
}

export const createInflateBudget = (): InflateBudget => ({ bytes: INFLATED.bytesPerLedger })

export const isText = (bytes: Buffer): boolean => isUtf8(bytes) && !bytes.includes(0)

function inStart(text: string, decode: (start: string) => string): string {
  return decode(text.slice(0, LIMITS.escapedLength)) + text.slice(LIMITS.escapedLength)
}

/** Python, PHP and Go write letters of JSON as `\u00fc`. An escaped backslash is matched too, so that it starts no escape. */
function decodeJsonEscapes(text: string): string {
  const decodeRun = (run: string) => JSON.stringify(parseJson(`"${run}"`)).slice(1, -1)
  return text.includes('"')
    ? inStart(text, (start) => start.replace(/(?:\\[\\/]|\\u[0-9a-fA-F]{4}){1,1000}/g, decodeRun))
    : text
}

/** Many clients of HotPocket send BSON, whose first four bytes are its length. */
function decodeBson(bytes: Buffer): string | null {
  if (bytes.length < 5 || bytes.readInt32LE() !== bytes.length || !isSimpleBson(bytes)) return null
  const simplify = (value: unknown): unknown => {
    if (value instanceof Uint8Array) return `(${formatBytes(value.length)})`
    if (Array.isArray(value)) return value.map(simplify)
    if (Object.getPrototypeOf(value ?? 0) !== Object.prototype) return value
    return Object.fromEntries(Object.entries(value as object).map(([name, each]) => [name, simplify(each)]))
  }
  return JSON.stringify(simplify(deserialize(bytes, { bsonRegExp: true, promoteBuffers: true })))
}

const decodePlain = (bytes: Buffer): string | null =>
  isText(bytes) ? decodeJsonEscapes(bytes.toString()) : decodeBson(bytes)
const plainOrSize = (bytes: Buffer): string => decodePlain(bytes) ?? `(${formatBytes(bytes.length)})`

/** The first digits of the upload's key tie its steps together. */
function decodeUpload([head, key, verb, number]: RegExpExecArray, bytes: Buffer): string | null {
  const body = bytes.subarray(head.length)
  if (verb === 'cancel') return `[upload ${key} is cancelled]`
  if (verb === 'piece') return `[upload ${key} sends ${formatBytes(body.length)} from byte ${number}]`
  if (verb === 'end') return `${plainOrSize(body)} [upload ${key} ends]`.trimStart()
  const nameEnd = body.indexOf('\n')
  const typeEnd = body.indexOf('\n', nameEnd + 1)
  if (typeEnd < 0) return null
  const about = [...body.toString('utf8', 0, typeEnd).split('\n'), formatBytes(Number(number))].filter(Boolean)
  return `${plainOrSize(body.subarray(typeEnd + 1))} [upload ${key} begins: ${about.join(', ')}]`.trimStart()
}

/** Each field gets a line. Its further lines are indented, so that a value cannot pass for another field. */
const listFields = (fields: string[]): string => fields.map((field) => field.replace(/\r?\n/g, '\n  ')).join('\n')

function decodeForm(text: string): string {
  const fields = text.split('&', LIMITS.fields)
  const rest = text.slice(fields.join('&').length)
  return listFields(fields.map((field) => decodePercent(field.replaceAll('+', ' ')))) + rest
}

/** A form that is posted to the node's API arrives without its type. Without an escape, `a=1+2` may mean what it says. */
const isForm = (start: string): boolean => FORM.test(start) && /%[0-9a-f]{2}/i.test(start)

/** Reads any text as if a form had sent it. That is only a guess, which suits a search. */
export function unescapeForm(text: string): string {
  return inStart(text, (start) => decodePercent(start.replaceAll('+', ' ')))
}

function decodeMultipart(body: Buffer, boundary: string): string | null {
  const [, ...parts] = `\r\n${body.toString('latin1')}`.split(`\r\n--${boundary}`, LIMITS.fields + 2)
  if (!parts.pop()?.startsWith('--')) return null
  const fields = parts.map((part) => {
    const bytes = Buffer.from(part, 'latin1')
    const headEnd = bytes.indexOf('\r\n\r\n')
    if (headEnd < 0) return plainOrSize(bytes)
    const head = bytes.toString('utf8', 0, headEnd)
    const value = bytes.subarray(headEnd + 4)
    const [name = '', file] = ['name', 'filename'].map((parameter) => findParameter(head, parameter))
    return `${name}=${file === undefined ? plainOrSize(value) : `[file ${file}, ${formatBytes(value.length)}]`}`
  })
  return listFields(fields)
}

function findParameter(header: string, name: string): string | undefined {
  const [, quoted, bare] = new RegExp(`; ?${name}=(?:"([^"]*)"|([^\\s;]+))`, 'i').exec(header) ?? []
  return quoted ?? bare
}

/** Throws if the body is damaged or grows too much, which costs as much of the budget as it may have taken. */
function inflate(sent: Buffer, coding: string, budget: InflateBudget): Buffer {
  const unpack = /^br$/i.test(coding) ? brotliDecompressSync : /^(gzip|deflate)$/i.test(coding) ? unzipSync : null
  if (unpack === null) return sent
  const maxOutputLength = Math.min(INFLATED.bytes, INFLATED.ratio * sent.length, budget.bytes)
  if (maxOutputLength === 0) throw new RangeError('nothing may be inflated')
  budget.bytes -= maxOutputLength
  const body = unpack(sent, { maxOutputLength })
  budget.bytes += maxOutputLength - body.length
  return body
}

function decodeBody(body: Buffer, type: string): string | null {
  const boundary = findParameter(type, 'boundary')
  if (/^multipart\//i.test(type) && boundary) return decodeMultipart(body, boundary)
  // curl gives this type to JSON too.
  if (/^application\/x-www-form-urlencoded/i.test(type) && isText(body) && !/^[[{]/.test(body.toString('latin1', 0, 1)))
    return inStart(body.toString(), decodeForm)
  const charset = findParameter(type, 'charset')
  return decodePlain(body) ?? (charset ? new TextDecoder(charset, { fatal: true }).decode(body) : null)
}

function decodeHttp(start: string, bytes: Buffer, budget: InflateBudget): string | null {
  const blank = /\r?\n\r?\n/.exec(start)
  if (blank === null) return null
  const [first = '', ...headers] = bytes.toString('utf8', 0, blank.index).split(/\r?\n/)
  const header = (name: string) =>
    headers
      .find((line) => line.toLowerCase().startsWith(name))
      ?.slice(name.length)
      .trim() ?? ''
  const sent = bytes.subarray(blank.index + blank[0].length)
  const line = first
    .replace(/\?.*/, (query) => query.replaceAll('+', ' '))
    .replace(/(%[0-9a-f]{2})+/gi, (run) => decodePercent(run).replace(STRUCTURAL, encodeURIComponent))
  const body = decodeBody(inflate(sent, header('content-encoding:'), budget), header('content-type:'))
  return body === null && line === first ? null : [line, ...headers, '', body ?? plainOrSize(sent)].join('\n')
}

/** Returns the message as text, or null if its encoding is unknown or damaged. */
export function decodeMessage(bytes: Buffer, budget = createInflateBudget()): string | null {
  const start = bytes.toString('latin1', 0, LIMITS.headBytes)
  const step = UPLOAD_STEP.exec(start)
  try {
    if (step !== null) return decodeUpload(step, bytes)
    if (HTTP_START.test(start)) return decodeHttp(start, bytes, budget)
    return isForm(start) && isText(bytes) ? inStart(bytes.toString(), decodeForm) : decodePlain(bytes)
  } catch {
    return null
  }
}
