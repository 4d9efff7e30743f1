/**
 * Splits a user's input into messages, and encodes the answers. The node delivers a ledger's input as one byte stream
 * for each user. A message in it is either a plain line, or a frame: the byte 0x1E, an id, a kind, an escaped payload
 * and a line end. The answer to a frame carries the same id. protocols/messages.md has the format.
 */
import { Refusal } from './api.ts'
import { isWellFormed, toJson } from './exact-json.ts'

/** The framing holds bytes in latin1 strings, one character for each byte. */
export interface Message {
  /** Null for a plain line. */
  id: string | null
  /** Null for a malformed frame. */
  payload: string | null
  /** The frame itself, if the user asked to have it repeated before the answer. */
  quote?: string
  /** What a plain line has ended with, which may be nothing. */
  lineEnd?: string
}

const START = '\x1e'
const LINE = new RegExp(`${START}[^${START}\n]*\n?|[^${START}\n]+`, 'g')
/** Such text is its own bytes, and needs no escapes in a frame. */
const SIMPLE = /^[ -[\]-~]*$/
const BACKSLASH = 0x5c
/** What `n`, `s` and a backslash mean after a backslash. All other bytes have 0. */
const UNESCAPED = Object.assign(new Uint8Array(256), { 110: 0x0a, 115: 0x1e, [BACKSLASH]: BACKSLASH })

/**
 * Returns null for an unknown escape. It avoids a call for each escape, because it runs before the request is marked,
 * and so its time counts against the previous request's budget.
 */
function unescapePayload(payload: string): string | null {
  if (!payload.includes('\\')) return payload
  const bytes = Buffer.from(payload, 'latin1')
  const length = unescapeInPlace(bytes)
  return length < 0 ? null : bytes.toString('latin1', 0, length)
}

/** Returns the new length, or -1. Every byte of an upload passes here, so four move at once unless one is a backslash. */
function unescapeInPlace(bytes: Buffer): number {
  const size = bytes.length
  const view = new DataView(bytes.buffer, bytes.byteOffset, size)
  let length = 0
  for (let at = 0; at < size; at++) {
    for (; at + 4 < size; at += 4, length += 4) {
      const word = view.getInt32(at, true)
      if (hasZeroByte(word ^ (BACKSLASH * 0x01010101))) break
      view.setInt32(length, word, true)
    }
    let byte = bytes[at] as number
    if (byte === BACKSLASH) {
      byte = UNESCAPED[bytes[++at] ?? 0] as number
      if (byte === 0) return -1
    }
    bytes[length++] = byte
  }
  return length
}

/** Only a zero byte gains its top bit when 1 is subtracted. */
const hasZeroByte = (word: number): boolean => ((word - 0x01010101) & ~word & 0x80808080) !== 0

export function* splitMessages(input: string): Generator<Message> {
  for (const { 0: line, index } of input.matchAll(LINE)) {
    if (!line.startsWith(START)) {
      const payload = line.replace(/\r$/, '')
      const lineEnd = line.slice(payload.length) + (input[index + line.length] === '\n' ? '\n' : '')
      yield { id: null, payload, lineEnd }
      continue
    }
    const [head = '', id = '-', kind] = /^.([\w-]{1,64}) (request|confirm) /.exec(line) ?? []
    const payload = head !== '' && line.endsWith('\n') ? unescapePayload(line.slice(head.length, -1)) : null
    yield payload === null ? { id, payload } : { id, payload, quote: kind === 'confirm' ? line : '' }
  }
}

export function encode(id: string | null, value: unknown, isRaw: boolean): string {
  let kind = 'json'
  let content: string | Uint8Array
  if (value instanceof Refusal) {
    kind = 'error'
    content = value.message
  } else if (value instanceof Uint8Array) {
    kind = 'bytes'
    content = value
  } else if (typeof value === 'string' && isWellFormed(value)) {
    // A string with half of a surrogate pair is not handled here, because only JSON can spell it.
    kind = 'text'
    content = value
  } else if ((value ?? null) === null && (isRaw || id === null)) return ''
  else content = toJson(value)
  if (!isRaw && id !== null && typeof content === 'string' && SIMPLE.test(content))
    return `${START}${id} ${kind} ${content}\n`
  const payload = (Buffer.isBuffer(content) ? content : Buffer.from(content)).toString('latin1')
  const plain = kind === 'error' ? `error: ${payload}` : payload
  if (isRaw) return plain
  // A plain answer must not pass for several messages, a frame or a node's notice.
  const isPlain = id === null && !plain.includes('\n') && !plain.includes(START) && !plain.startsWith('{"hotpocket":')
  if (isPlain) return `${plain}\n`
  return `${START}${id ?? '-'} ${kind} ${payload.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll(START, '\\s')}\n`
}
