/** Searches a program's files for fixed texts, whatever their size and kind. */
import { open, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { nullOn } from './thrown.ts'

const PIECE_BYTES = 1024 * 1024

/** A switch of programs removes files, and a link may lead nowhere. Any other error is passed on. */
const ignoreGone = nullOn('ENOENT', 'ELOOP')

/** Returns those of `texts` that occur in the file. The pieces overlap, so that no text is missed at a boundary. */
export async function findTexts(file: string, texts: readonly string[]): Promise<Set<string>> {
  const found = new Set<string>()
  const entry = await stat(file).catch(ignoreGone)
  // Opening a named pipe would block.
  await using handle = entry?.isFile() ? await open(file).catch(ignoreGone) : null
  if (entry === null || handle === null) return found
  const overlap = Math.max(...texts.map(({ length }) => length))
  const buffer = Buffer.allocUnsafe(Math.min(PIECE_BYTES, entry.size + overlap + 1))
  for (let position = 0; ; position += buffer.length - overlap) {
    const { bytesRead } = await handle.read(buffer, 0, buffer.length, position)
    const piece = buffer.subarray(0, bytesRead)
    for (const text of texts) if (!found.has(text) && piece.includes(text)) found.add(text)
    if (bytesRead < buffer.length) return found
  }
}

/** Lists all but folders, and follows no link. By default it skips Python's cache, which may be older than its source. */
export async function listFilesBelow(
  folder: string,
  isSkipped = (path: string): boolean => path.endsWith('/__pycache__')
): Promise<string[]> {
  const files: string[][] = []
  for (const entry of (await readdir(folder, { withFileTypes: true }).catch(ignoreGone)) ?? []) {
    const path = join(folder, entry.name)
    if (!isSkipped(path)) files.push(entry.isDirectory() ? await listFilesBelow(path, isSkipped) : [path])
  }
  return files.flat()
}
