/**
 * Writes that survive a power cut. A file is durable only once its content and its entry in the directory have both
 * been synced, and these functions do both.
 */

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { lstat, open, readdir, readlink, realpath, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { withOpen } from './files.ts'
import { NodeError } from './node-error.ts'
import { errorCodeOf, nullOn } from './thrown.ts'

/** Syncs that run together share a commit of the file system's journal. */
const SYNCS_AT_ONCE = 16

/** An entry that has vanished, or that this user may not read, such as lost+found, is not the caller's own work. */
const skipForeign = nullOn('ENOENT', 'EACCES', 'EPERM')

export interface ReplaceOptions {
  /** Set to false for a cache, which need not survive a power cut. */
  durable?: boolean
  /** Set if other processes may replace the same file at the same time. Each writer then has its own temporary file. */
  concurrent?: boolean
  /** The permissions before the umask is applied. The default is 0600. */
  mode?: number
}

/** Replaces a file atomically: readers and crashes see either the old content or the new. */
export async function replaceFile(
  path: string,
  content: Uint8Array | string,
  { durable = true, concurrent = false, mode = 0o600 }: ReplaceOptions = {}
): Promise<void> {
  const temporary = concurrent ? `${path}.${randomUUID()}.tmp` : `${path}.tmp`
  try {
    await withOpen(open(temporary, concurrent ? 'wx' : 'w', mode), async (file) => {
      await file.writeFile(content)
      if (durable) await file.sync()
    })
    fs.renameSync(temporary, path)
  } catch (error) {
    // On a full disk, the space is needed elsewhere.
    fs.rmSync(temporary, { force: true })
    throw error
  }
  if (durable) await syncDir(dirname(path))
}

/**
 * Like `replaceFile` for JSON, but a symbolic link stays, and its target is written. An operator may have put a secret on another
 * volume, so nothing is written beside the link, not even a temporary file.
 *
 * @throws NodeError if the target cannot be replaced
 */
export async function replaceLinkedFile(path: string, content: string, options?: ReplaceOptions): Promise<void> {
  const target = await readlink(path).catch(() => null)
  if (target === null) return await replaceFile(path, content, options)
  try {
    const real = await realpath(path)
    await replaceFile(real, content, options).catch((error: unknown) => {
      if (!isReadOnly(error)) throw error
      return overwriteJson(real, content)
    })
  } catch (error) {
    throw explainLinked(path, target, error)
  }
}

/** True if a write has failed because its place is read-only for this user. EBUSY is for a file that is a mount point. */
export function isReadOnly(error: unknown): boolean {
  const code = errorCodeOf(error instanceof NodeError ? error.cause : error)
  return ['EACCES', 'EPERM', 'EROFS', 'EBUSY'].includes(code ?? '')
}

/**
 * For a file that cannot be replaced. It is never shorter than its text, since blanks at the end do no harm to JSON. So a
 * full disk leaves the old text, and a crash can only hit the one write of the new.
 */
async function overwriteJson(path: string, content: string): Promise<void> {
  const bytes = Buffer.from(content)
  await withOpen(open(path, 'r+'), async (file) => {
    const { size } = await file.stat()
    const padded = Buffer.alloc(Math.max(size, bytes.length), ' ')
    for (let at = size; at < padded.length;) at += (await file.write(padded, at, padded.length - at, at)).bytesWritten
    await file.sync()
    bytes.copy(padded)
    await file.writeFile(padded)
    await file.sync()
    await file.truncate(bytes.length)
  })
}

/** Words a failed write to the target of a link. */
export function explainLinked(path: string, target: string, error: unknown): unknown {
  const code = errorCodeOf(error)
  if (code === undefined) return error
  const remedy = 'mount its volume, and let this user write there'
  const message = `${path} is a link to ${target}, which cannot be replaced (${code}): ${remedy}`
  return Object.assign(new NodeError(message), { cause: error })
}

/** Makes the names in a directory survive a power cut. Syncing a file covers only its content. */
export async function syncDir(path: string): Promise<void> {
  await withOpen(open(path, 'r'), (dir) => dir.sync())
}

/**
 * Makes new files and folders survive a power cut: their content, their names, and the names of the folders above them.
 * A command calls this before it reports success. Otherwise the kernel may take half a minute to write them.
 */
export async function makeDurable(...paths: string[]): Promise<void> {
  for (const path of paths) {
    const found = await lstat(path)
    if (found.isDirectory()) await syncFolder(path)
    else if (found.isFile()) await syncEntry(path)
  }
  for (const parent of new Set(paths.map((path) => dirname(path)))) await syncUpwards(parent)
}

/** Syncs a folder and everything below it, but not its own name. Links are not followed. */
export async function syncFolder(root: string): Promise<void> {
  const files: string[] = []
  const folders = [root]
  for (const folder of folders) {
    for (const entry of (await readdir(folder, { withFileTypes: true }).catch(skipForeign)) ?? []) {
      if (entry.isDirectory()) folders.push(join(folder, entry.name))
      else if (entry.isFile()) files.push(join(folder, entry.name))
    }
  }
  const paths = [...files, ...folders.reverse()]
  for (let at = 0; at < paths.length; at += SYNCS_AT_ONCE) {
    // All syncs end before a failure is thrown, because the caller may then remove the folder.
    const results = await Promise.allSettled(paths.slice(at, at + SYNCS_AT_ONCE).map(syncEntry))
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }
}

/** Syncs the names in a folder and in those above it on the same file system, because any of them may be new. */
export async function syncUpwards(folder: string): Promise<void> {
  let path = await realpath(folder)
  const { dev } = await stat(path)
  for (; ; path = dirname(path)) {
    await syncEntry(path)
    if (dirname(path) === path || (await stat(dirname(path))).dev !== dev) return
  }
}

async function syncEntry(path: string): Promise<void> {
  const entry = await open(path, 'r').catch(skipForeign)
  try {
    await entry?.sync()
  } catch (error) {
    // These mean that the system has no sync for such an entry, as on a read-only image. No write was lost.
    if (errorCodeOf(error) !== 'EINVAL' && errorCodeOf(error) !== 'EPERM') throw error
  } finally {
    await entry?.close()
  }
}
