/**
 * Encodes and decodes frames. A contract sees a user's inputs and outputs as byte streams, so a frame marks where a
 * message begins and ends, which request it belongs to, and what kind of payload it has. A frame is the byte 0x1e, an
 * id, a kind, the escaped payload and a line feed. See protocols/messages.md.
 */
import { fitsJsonBounds, type JsonBounds } from '../base/json.js'
import type { RequestAnswer } from '../model/index.js'
import { isWellFormed, parseExact, toJson } from '../sdk/node/exact-json.js'
import { HotPocketClientError } from './errors.js'

/** What you send to the contract. Text and bytes are sent as they are, and anything else as JSON. */
export type Message = string | Uint8Array | number | bigint | boolean | object | null

export type FrameKind = 'request' | 'confirm' | 'text' | 'json' | 'bytes' | 'error'

export interface Frame {
  id: string
  kind: FrameKind
  payload: Uint8Array
}

/** The id of a frame that answers no request. */
export const NO_ID = '-'

const START = 0x1e
const END = 0x0a
const ESCAPE = 0x5c
const ESCAPED_START = 0x73
const ESCAPED_END = 0x6e
const HEAD = /^([\w-]{1,64}) (request|confirm|text|json|bytes|error) /
const HEAD_BYTES_MAX = 73
/** Any answer within the default output limit fits, unless it nests too deeply to be printed or compared. */
const ANSWER_BOUNDS: JsonBounds = { structure: 16 * 1024 * 1024, depth: 1000 }
const ANSWER_TOO_COMPLEX = `the answer has more than ${ANSWER_BOUNDS.depth} levels, or 16 MiB outside its strings: let the contract send it as text or bytes`

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** A call of the runtime's encoder or decoder costs more than a loop over this many ASCII characters. */
const SHORT_MAX = 64

export function decodeText(bytes: Uint8Array): string {
  const isPlain = bytes.length <= SHORT_MAX && bytes.every(isAscii)
  return isPlain ? String.fromCharCode.apply(null, bytes as unknown as number[]) : decoder.decode(bytes)
}

function encodeText(text: string): Uint8Array {
  if (text.length > SHORT_MAX) return encoder.encode(text)
  const bytes = new Uint8Array(text.length)
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (!isAscii(code)) return encoder.encode(text)
    bytes[at] = code
  }
  return bytes
}

const isAscii = (code: number): boolean => code < 0x80
const needsEscape = (byte: number): boolean => byte === START || byte === END || byte === ESCAPE

export const isSameBytes = (one: Uint8Array, other: Uint8Array): boolean =>
  one.length === other.length && one.every((byte, index) => byte === other[index])

/** Returns null for bytes that are not UTF-8. */
export function tryDecodeText(bytes: Uint8Array): string | null {
  const text = decodeText(bytes)
  return !text.includes('\ufffd') || isSameBytes(encoder.encode(text), bytes) ? text : null
}

export function encodeMessage(message: Message): Uint8Array {
  if (ArrayBuffer.isView(message)) return new Uint8Array(message.buffer, message.byteOffset, message.byteLength)
  if (message instanceof ArrayBuffer) return new Uint8Array(message)
  if (['undefined', 'function', 'symbol'].includes(typeof message))
    throw new TypeError('a message must be text, bytes or a JSON value')
  if (typeof message !== 'string') return encodeText(toJson(message))
  if (!isWellFormed(message))
    throw new TypeError('a text must not hold half of a surrogate pair, which UTF-8 cannot hold')
  return encodeText(message)
}

/** A copy that the caller cannot change while it waits to be sent. */
export function copyMessage(message: Message): Uint8Array {
  const bytes = encodeMessage(message)
  return ArrayBuffer.isView(message) || message instanceof ArrayBuffer ? bytes.slice() : bytes
}

export function encodeLine(message: Message): Uint8Array {
  const bytes = encodeMessage(message)
  const line = new Uint8Array(bytes.length + 1).fill(END, -1)
  line.set(bytes)
  return line
}

export function encodeFrame({ id, kind, payload }: Frame): Uint8Array {
  const head = encodeText(`\x1e${id} ${kind} `)
  let escapes = 0
  for (const byte of payload) if (needsEscape(byte)) escapes++
  const frame = new Uint8Array(head.length + payload.length + escapes + 1)
  frame.set(head)
  let length = head.length
  for (const byte of payload) {
    if (needsEscape(byte)) frame[length++] = ESCAPE
    if (byte === START) frame[length++] = ESCAPED_START
    else if (byte === END) frame[length++] = ESCAPED_END
    else frame[length++] = byte
  }
  frame[length] = END
  return frame
}

function decodeFrame(body: Uint8Array): Frame | null {
  const head = HEAD.exec(decodeText(body.subarray(0, HEAD_BYTES_MAX)))
  if (head === null) return null
  const payload = new Uint8Array(body.length - head[0].length)
  let length = 0
  for (let at = head[0].length; at < body.length; at++) {
    let byte = body[at] as number
    if (byte === ESCAPE) {
      const escaped = body[++at]
      if (escaped === ESCAPED_START) byte = START
      else if (escaped === ESCAPED_END) byte = END
      else if (escaped !== ESCAPE) return null
    }
    payload[length++] = byte
  }
  return {
    id: head[1] as string,
    kind: head[2] as FrameKind,
    payload: length === payload.length ? payload : payload.slice(0, length)
  }
}

/** Cuts an output into its frames and the unframed bytes between them. */
export function splitFrames(output: Uint8Array): (Frame | Uint8Array)[] {
  const parts: (Frame | Uint8Array)[] = []
  let taken = 0
  for (let first = output.indexOf(START); first >= 0; ) {
    const end = output.indexOf(END, first)
    if (end < 0) break
    const start = output.lastIndexOf(START, end)
    const frame = decodeFrame(output.subarray(start + 1, end))
    if (frame !== null) {
      if (start > taken) parts.push(output.subarray(taken, start))
      parts.push(frame)
      taken = end + 1
    }
    first = output.indexOf(START, end)
  }
  if (taken < output.length) parts.push(output.subarray(taken))
  return parts
}

export const isFrame = (part: Frame | Uint8Array): part is Frame => 'kind' in part

/** Returns the value that the contract gave, or throws its error. */
export function decodeAnswer({ kind, payload }: Frame | RequestAnswer): unknown {
  if (kind === 'error') throw new HotPocketClientError('contract_error', decodeText(payload))
  const text = kind === 'bytes' ? null : tryDecodeText(payload)
  if (kind === 'json') return parseAnswer(text ?? '')
  // A view would keep the node's whole message alive, and show it through `buffer`.
  return text ?? (payload.length === payload.buffer.byteLength ? payload : payload.slice())
}

function parseAnswer(json: string): unknown {
  if (!fitsJsonBounds(json, ANSWER_BOUNDS)) throw new HotPocketClientError('bad_answer', ANSWER_TOO_COMPLEX)
  try {
    return parseExact(json)
  } catch (cause) {
    throw new HotPocketClientError('bad_answer', 'the answer is marked as JSON, but is not', { cause })
  }
}

/** The answer in a read's output. A contract without a library writes no frame, so its whole output is the answer. */
export function answerOfRead(output: Uint8Array): Frame {
  const [first, second] = splitFrames(output)
  if (first !== undefined && second === undefined && isFrame(first)) return first
  if (tryDecodeText(output) === null) return { id: NO_ID, kind: 'bytes', payload: output }
  return { id: NO_ID, kind: 'text', payload: output.at(-1) === END ? output.subarray(0, -1) : output }
}
