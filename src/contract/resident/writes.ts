/**
 * Parses and applies `write` frames, with which a resident program asks the node to change parts of a large file
 * (protocols/resident.md). The node then knows which blocks have changed, and need not hash the whole file again.
 */

import { join } from 'node:path'
import { type FileWrites, type WrittenFile, writeParts } from '../../base/system/file-writes.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'

/** These limits hold for all such frames of one execution together. */
export const WRITE_LIMITS = { bytes: 64 * 1024 * 1024, frames: 16, parts: 65_536 }

const HEAD = /^(0|[1-9]\d{0,14}) (\w[\w.-]{0,127})\n/
const HEAD_BYTES = 160
/** An offset and a length. */
const PART_HEAD_BYTES = 8 + 4
const MALFORMED = 'it wrote a malformed frame "write"'

/** Returns the writes, or the reason for the execution's failure. */
export function parseWrites(bodies: readonly Buffer[], fileBytes: number): FileWrites[] | string {
  const files: FileWrites[] = []
  let count = 0
  for (const body of bodies) {
    const [head, digits, name] = HEAD.exec(body.toString('latin1', 0, HEAD_BYTES)) ?? []
    if (head === undefined || name === undefined) return MALFORMED
    const file: FileWrites = { name, size: Number(digits), parts: [] }
    if (file.size > fileBytes) return `limit of ${fileBytes} bytes for a file`
    for (let at = head.length; at < body.length;) {
      const start = at + PART_HEAD_BYTES
      if (start > body.length) return MALFORMED
      const offset = Number(body.readBigUInt64BE(at))
      const length = body.readUInt32BE(at + 8)
      at = start + length
      if (at > body.length || offset + length > file.size) return MALFORMED
      if (++count > WRITE_LIMITS.parts) return `limit of ${WRITE_LIMITS.parts} parts in the frames "write"`
      file.parts.push({ offset, bytes: body.subarray(start, at) })
    }
    files.push(file)
  }
  return files
}

/** Returns what was written, or the reason for the execution's failure. The state must be rolled back after a failure. */
export async function applyWrites(
  bodies: readonly Buffer[],
  contractDir: string,
  fileBytes: number
): Promise<WrittenFile[] | string> {
  const files = parseWrites(bodies, fileBytes)
  if (typeof files === 'string') return files
  const written: WrittenFile[] = []
  for (const file of files) {
    const failed = `state/${file.name} could not be written for it`
    try {
      const result = await writeParts(join(contractDir, 'state'), file)
      if (result === null) return `${failed}: that is not a regular file with one name`
      written.push(result)
    } catch (error) {
      return `${failed}: ${errorCodeOf(error)}`
    }
  }
  return written
}
