/**
 * Encodes a file as the answer to a read. To serve a file over HTTP, a node repeats the read with a prefix that asks
 * for one byte range (a "part question"). Without that prefix, the answer is only the file's name, type and size.
 * protocols/files.md has the format.
 */
import { toJson } from './exact-json.ts'
import type { FileAnswer } from './file-answer.ts'
import { contents, type FileContent } from './file-content.ts'
import { encode } from './framing.ts'

/** The most that one read gives of a file. */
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

export function encodeFileOfRead(file: FileAnswer, question: PartQuestion | null): string {
  const about = { name: String(file.name), type: String(file.type), size: file.size }
  if (question === null) return encode('file', about, false)
  const { id, start, length } = question
  const head = toJson({ ...about, hash: (contents.get(file) as FileContent).hash() })
  return encode(id, Buffer.concat([Buffer.from(`${head}\n`), file.read(start, start + length)]), false)
}
