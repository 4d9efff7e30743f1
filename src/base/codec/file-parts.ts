/** The messages of a download, as protocols/files.md describes them. Browsers load this file. */

import { tryParseJson } from '../util/json.ts'
import { decodeText, encodeText } from './frames.ts'

/** A question with this start opens a download. It gets all of a computed file that fits into one answer, or no bytes. */
export const OPENING = 999_999_999_999_999
export const PART_BYTES = 1024 * 1024
/** A library's error for a question whose handler has returned something else. */
export const NO_FILE = 'the answer is no file'
export const FILE_CHANGED =
  'the file has changed during its download: try again. A computed file must have at most 7 MiB to be sent while it changes'

export interface PartQuestion {
  id: string
  start: number
  length: number
}

export interface FileHead {
  name: string
  type: string
  size: number
  /** Changes whenever the bytes do. */
  hash: string
  /** The id of an uploaded file. */
  stored?: string | undefined
}

export interface FilePart {
  head: FileHead
  bytes: Uint8Array
}

export const encodeQuestion = ({ id, start, length }: PartQuestion): Uint8Array =>
  encodeText(`\x1e${id} part ${start} ${length} `)

/** What a node sends in place of the contract's frame. The payload follows it without escapes. */
export const encodeUnescapedMark = (id: string): Uint8Array => encodeText(`\x1e${id} unescaped `)

export const isSameVersion = (one: FileHead, other: FileHead): boolean =>
  one.hash === other.hash && one.size === other.size

/** Returns null unless the payload is a well-formed answer to the question. The bytes are a view of it. */
export function parsePart(payload: Uint8Array, { start, length }: PartQuestion): FilePart | null {
  const bytesAt = payload.indexOf(0x0a) + 1
  const json: Record<string, unknown> = Object(tryParseJson(decodeText(payload.subarray(0, bytesAt))))
  const { name, type, size, hash, stored } = json
  if (typeof name !== 'string' || typeof type !== 'string' || typeof hash !== 'string') return null
  if (typeof size !== 'number' || !Number.isSafeInteger(size) || size < 0) return null
  if (stored !== undefined && typeof stored !== 'string') return null
  const bytes = payload.subarray(bytesAt)
  const isWhole = start === OPENING && bytes.length === size
  if (!isWhole && bytes.length !== Math.max(0, Math.min(length, size - start))) return null
  return { head: { name, type, size, hash, stored }, bytes }
}
