/** Fetches a file from a contract with questions, as a client does at an untrusted node (protocols/files.md). */
import { randomBytes } from 'node:crypto'
import { parseAnswers, valueOrRefusal } from './messages.ts'

const OPENING = 999_999_999_999_999
const PART_BYTES = 1024 * 1024

/** @param read runs a read with this input, and returns its output */
export async function downloadFile(message: string, read: (input: string) => Promise<string>): Promise<File> {
  const [offer] = parseAnswers(await read(`${message}\n`), false)
  valueOrRefusal(offer)
  if (offer?.id !== 'file') throw new Error("the contract's answer is no file: use read")
  const ask = async (start: number, length: number) => {
    const question = `\x1e${randomBytes(16).toString('hex')} part ${start} ${length} ${message}\n`
    const part = valueOrRefusal(parseAnswers(await read(question), false)[0]) as Buffer<ArrayBuffer>
    const headEnd = part.indexOf('\n')
    const head: { name: string; type: string; size: number; hash: string } = JSON.parse(
      part.toString('utf8', 0, headEnd)
    )
    return { ...head, bytes: part.subarray(headEnd + 1) }
  }
  const { name, type, size, hash, bytes } = await ask(OPENING, 0)
  const parts = [bytes]
  for (let start = bytes.length; start < size; start += PART_BYTES) {
    const part = await ask(start, PART_BYTES)
    if (part.hash !== hash)
      throw new Error('the file has changed during its download: above 7 MiB, each read must give the same bytes')
    parts.push(part.bytes)
  }
  return new File(parts, name, { type })
}
