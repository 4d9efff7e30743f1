/**
 * For `fsGroup`, the kubelet sets the setgid bit on a volume, and every folder made below it inherits that bit. The
 * sandbox refuses each chmod that has it. So a program that copies a folder with its mode, as `cp -a` does, would fail in
 * a pod and succeed on all other nodes.
 */
import { chmod, lstat, readdir } from 'node:fs/promises'
import { statOrNull } from '../../base/util/files.js'
import { errorCodeOf } from '../../base/util/thrown.js'

const SETGID = 0o2000

/** A folder that is closed, or belongs to another user, must not keep the node from starting. */
function skipForeign(error: unknown): null {
  if (errorCodeOf(error) === 'EACCES' || errorCodeOf(error) === 'EPERM') return null
  throw error
}

/** Paths are bytes, because a contract's private files can have any name. */
async function clearBelow(folder: Buffer): Promise<void> {
  for (const name of (await readdir(folder, 'buffer').catch(skipForeign)) ?? []) {
    const path = Buffer.concat([folder, Buffer.from('/'), name])
    const found = await lstat(path).catch(skipForeign)
    if (found?.isDirectory()) await clearFrom(path, found.mode)
  }
}

async function clearFrom(folder: Buffer, mode: number): Promise<void> {
  await clearBelow(folder)
  if ((mode & SETGID) !== 0) await chmod(folder, mode & 0o7777 & ~SETGID).catch(skipForeign)
}

/** Clears the bit on `dir` and all folders in it. `dir` comes last, so a start after a kill finishes the work. */
export async function clearSetgid(dir: string): Promise<void> {
  const mode = (await statOrNull(dir))?.mode ?? 0
  if ((mode & SETGID) !== 0) await clearFrom(Buffer.from(dir), mode)
}
