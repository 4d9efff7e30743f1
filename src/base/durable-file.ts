import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname } from 'node:path'

export interface ReplaceOptions {
  /** Set to false for a cache, which need not survive a power cut. */
  durable?: boolean
  /** Set if other processes may replace the same file at the same time. Each writer then has its own temporary file. */
  concurrent?: boolean
}

/** Replaces a file atomically: readers and crashes see either the old content or the new. The file gets mode 0600. */
export async function replaceFile(
  path: string,
  content: Uint8Array | string,
  { durable = true, concurrent = false }: ReplaceOptions = {}
): Promise<void> {
  const temporary = concurrent ? `${path}.${randomUUID()}.tmp` : `${path}.tmp`
  try {
    const file = await open(temporary, concurrent ? 'wx' : 'w', 0o600)
    try {
      await file.writeFile(content)
      if (durable) await file.sync()
    } finally {
      await file.close()
    }
    fs.renameSync(temporary, path)
  } catch (error) {
    // On a full disk, the space is needed elsewhere.
    fs.rmSync(temporary, { force: true })
    throw error
  }
  if (durable) await syncDir(dirname(path))
}

/** Makes the names in a directory survive a power cut. Syncing a file covers only its content. */
export async function syncDir(path: string): Promise<void> {
  const dir = await open(path, 'r')
  await dir.sync().finally(() => dir.close())
}
