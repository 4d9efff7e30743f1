/** Reads a node's TLS certificate and key. Under sudo, root may step in for files that the node's owner cannot read. */
import { readFile } from 'node:fs/promises'
import { errorCodeOf } from './thrown.ts'

/** Returns null for a file that it cannot or may not read. */
type Fallback = (path: string) => Promise<Buffer | null>

let fallback: Fallback | undefined

export function setTlsFallback(read: Fallback): void {
  fallback = read
}

export async function readTlsFile(path: string): Promise<Buffer> {
  try {
    return await readFile(path)
  } catch (error) {
    const content = errorCodeOf(error) === 'EACCES' ? await fallback?.(path) : null
    if (!content) throw error
    return content
  }
}
