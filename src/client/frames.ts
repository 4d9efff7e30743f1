/** Converts between an application's values and the payloads of frames. */

import { decodeText, encodeText, type Frame, toLine, tryDecodeText } from '../base/codec/frames.ts'
import type { RequestAnswer } from '../base/model/index.ts'
import { fitsJsonBounds, type JsonBounds } from '../base/util/json.ts'
import { isWellFormed, parseExact, toJson } from '../sdk/node/exact-json.ts'
import { HotPocketClientError } from './errors.ts'

/** What you send to the contract. Text and bytes are sent as they are, and anything else as JSON. */
export type Message = string | Uint8Array | number | bigint | boolean | object | null

/** Any answer within the default output limit fits, unless it nests too deeply to be printed or compared. */
const ANSWER_BOUNDS: JsonBounds = { structure: 16 * 1024 * 1024, depth: 1000 }
const ANSWER_TOO_COMPLEX = `the answer has more than ${ANSWER_BOUNDS.depth} levels, or 16 MiB outside its strings: let the contract send it as text or bytes`

export function encodeMessage(message: Message): Uint8Array {
  if (message?.constructor === Uint8Array) return message as Uint8Array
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

export const encodeLine = (message: Message): Uint8Array => toLine(encodeMessage(message))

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
