/**
 * Encodes a file as the answer to a read. An ordinary read gets only the file's name, type and size. A download opens
 * with all of a computed file, or with the id of an uploaded one, which the node then sends by itself. Otherwise the
 * read is repeated with a prefix that asks for one byte range (a "part question"). protocols/files.md has the format.
 */
import { limits } from './api.ts'
import { toJson } from './exact-json.ts'
import type { FileAnswer } from './file-answer.ts'
import { contents, type FileContent } from './file-content.ts'
import { encode } from './framing.ts'
import { SHARE } from './outputs.ts'

/** The start of the question that opens a download. */
const OPENING = 999_999_999_999_999
/** The most that any other question gets of a file. */
const PART_BYTES_MAX = 4 * 1024 * 1024
// biome-ignore lint/suspicious/noControlCharactersInRegex: the question begins as a frame does
const PART_QUESTION = /^\x1e([0-9a-f]{32}) part (\d{1,15}) (\d{1,15}) /

export interface PartQuestion {
  id: string
  start: number
  length: number
}

/** Separates a node's question for a part of a file from the user's message that follows it. */
export function openPartQuestion(input: string): [PartQuestion | null, string] {
  const [head, id = '', start, length] = PART_QUESTION.exec(input) ?? []
  if (head === undefined) return [null, input]
  return [{ id, start: Number(start), length: Math.min(Number(length), PART_BYTES_MAX) }, input.slice(head.length)]
}

/** @param download the id with which the node itself opens a download, in a read without a question */
export function encodeFileOfRead(file: FileAnswer, question: PartQuestion | null, download?: string): string {
  const about = { name: String(file.name), type: String(file.type), size: file.size }
  const { id = download, start = OPENING, length = 0 } = question ?? {}
  if (id === undefined) return encode('file', about, false)
  const { hash, stored } = contents.get(file) as FileContent
  const head = Buffer.from(`${toJson({ ...about, hash: hash(), ...(stored !== undefined && { stored }) })}\n`)
  const encodePart = (bytes: Buffer): string => encode(id, Buffer.concat([head, bytes]), false)
  const room = SHARE.answer * Math.min(limits.userOutputBytes, limits.outputBytes)
  if (start === OPENING && stored === undefined && file.size <= room) {
    const whole = encodePart(file.read())
    if (whole.length <= room) return whole
  }
  return encodePart(file.read(start, start + length))
}
