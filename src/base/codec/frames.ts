/**
 * Encodes and decodes frames. A contract sees a user's inputs and outputs as byte streams, so a frame marks where a
 * message begins and ends, which request it belongs to, and what kind of payload it has. A frame is the byte 0x1e, an
 * id, a kind, the escaped payload and a line feed. See protocols/messages.md.
 */

import { END, escapedLength, removeEscapes, START, writeEscaped } from './escapes.ts'

export type FrameKind = 'request' | 'confirm' | 'text' | 'json' | 'bytes' | 'error'

export interface Frame {
  id: string
  kind: FrameKind
  payload: Uint8Array
}

/** The id of a frame that answers no request. */
export const NO_ID = '-'

/** The kind of the WebSocket call that asks whether the contract answers frames. */
export const FORM_CALL = 5

const HEAD = /^([\w-]{1,64}) (request|confirm|text|json|bytes|error) /
const HEAD_BYTES_MAX = 73

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** A call of the runtime's encoder or decoder costs more than a loop over this many ASCII characters. */
const SHORT_MAX = 64

export function decodeText(bytes: Uint8Array): string {
  const isPlain = bytes.length <= SHORT_MAX && bytes.every(isAscii)
  return isPlain ? String.fromCharCode.apply(null, bytes as unknown as number[]) : decoder.decode(bytes)
}

export function encodeText(text: string): Uint8Array {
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

export const isSameBytes = (one: Uint8Array, other: Uint8Array): boolean =>
  one.length === other.length && one.every((byte, index) => byte === other[index])

/** Returns null for bytes that are not UTF-8. */
export function tryDecodeText(bytes: Uint8Array): string | null {
  const text = decodeText(bytes)
  return !text.includes('\ufffd') || isSameBytes(encoder.encode(text), bytes) ? text : null
}

/** Ends the bytes with a line feed, as an input without a frame. */
export function toLine(bytes: Uint8Array): Uint8Array {
  const line = new Uint8Array(bytes.length + 1).fill(END, -1)
  line.set(bytes)
  return line
}

export function encodeFrame({ id, kind, payload }: Frame): Uint8Array {
  const head = encodeText(`\x1e${id} ${kind} `)
  const size = escapedLength(payload)
  const frame = new Uint8Array(head.length + size + 1)
  frame.set(head)
  frame[writeEscaped(frame, head.length, payload, size)] = END
  return frame
}

function decodeFrame(body: Uint8Array): Frame | null {
  const head = HEAD.exec(decodeText(body.subarray(0, HEAD_BYTES_MAX)))
  if (head === null) return null
  const escaped = body.subarray(head[0].length)
  const payload = removeEscapes(escaped)
  if (payload === null) return null
  // A payload of its own does not keep all other frames in memory.
  const own = payload === escaped ? new Uint8Array(payload) : payload
  return { id: head[1] as string, kind: head[2] as FrameKind, payload: own }
}

/** Cuts an output into its frames and the unframed bytes between them. */
export function splitFrames(output: Uint8Array): (Frame | Uint8Array)[] {
  const parts: (Frame | Uint8Array)[] = []
  let taken = 0
  for (let first = output.indexOf(START); first >= 0;) {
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

/** The answer in a read's output. A contract without a library writes no frame, so its whole output is the answer. */
export function answerOfRead(output: Uint8Array): Frame {
  const [first, second] = splitFrames(output)
  if (first !== undefined && second === undefined && isFrame(first)) return first
  if (tryDecodeText(output) === null) return { id: NO_ID, kind: 'bytes', payload: output }
  return { id: NO_ID, kind: 'text', payload: output.at(-1) === END ? output.subarray(0, -1) : output }
}
