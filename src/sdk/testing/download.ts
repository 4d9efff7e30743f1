/** Fetches a file from a contract as a node does, with one read for each part (protocols/files.md). */
import { randomBytes } from 'node:crypto'
import { parseAnswers, valueOrRefusal } from './messages.ts'

const PART_BYTES = 1024 * 1024

/** @param read runs a read with this input, and returns its output */
export async function downloadFile(message: string, read: (input: string) => Promise<string>): Promise<File> {
  const [offer] = parseAnswers(await read(`${message}\n`), false)
  const about = valueOrRefusal(offer) as { name: string; type: string; size: number }
  if (offer?.id !== 'file') throw new Error("the contract's answer is no file: use read")
  const parts: Uint8Array<ArrayBuffer>[] = []
  const versions = new Set<string>()
  for (let start = 0; start < about.size; start += PART_BYTES) {
    const question = `\x1e${randomBytes(16).toString('hex')} part ${start} ${PART_BYTES} ${message}\n`
    const part = valueOrRefusal(parseAnswers(await read(question), false)[0]) as Buffer<ArrayBuffer>
    const headEnd = part.indexOf('\n')
    if (versions.add(part.toString('utf8', 0, headEnd)).size > 1)
      throw new Error('the file has changed during its download: each read must give the same bytes')
    parts.push(part.subarray(headEnd + 1))
  }
  return new File(parts, about.name, { type: about.type })
}
