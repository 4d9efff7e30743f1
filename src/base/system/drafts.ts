/**
 * A killed command leaves its temporary file or folder behind, and that of a backup holds the node's secret key. So a
 * command locks its draft, and removes the drafts beside it that nobody has locked. Without locks, nothing is removed.
 */
import { constants } from 'node:fs'
import { type FileHandle, open, readdir, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { withOpen } from '../util/files.ts'
import { tryLock } from './file-lock.ts'

const PART = /\.[0-9a-f]{12,32}\.part$/

/**
 * The lock lasts until `draft` is closed.
 *
 * @param random matches the part of the name in which the drafts of repeated commands differ
 */
export async function replaceDrafts(draft: FileHandle, path: string, random = PART): Promise<void> {
  let isLocked: boolean
  try {
    isLocked = tryLock(draft.fd, 'exclusive')
  } catch {
    return
  }
  if (!isLocked) throw new Error(`another command is removing ${path}: try again`)
  const own = basename(path)
  for (const name of await readdir(dirname(path)).catch(() => [])) {
    if (name !== own && random.test(name) && name.replace(random, '') === own.replace(random, ''))
      await removeUnlocked(join(dirname(path), name)).catch(() => {})
  }
}

function removeUnlocked(path: string): Promise<void> {
  return withOpen(open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK), async (file) => {
    const found = await file.stat()
    // A command may just have made this folder, and be about to lock it.
    if (found.isDirectory() && (await readdir(path)).length === 0) return
    // Another user could swap a folder of their own for a link while it is being emptied.
    const recursive = found.uid === process.geteuid?.()
    if (tryLock(file.fd, 'exclusive')) await rm(path, { recursive })
  })
}

export function inDraftFolder<T>(path: string, work: () => Promise<T>, random = PART): Promise<T> {
  return withOpen(open(path, 'r'), (folder) => replaceDrafts(folder, path, random).then(work))
}
