/**
 * A shared folder has the setgid bit, as has a Kubernetes volume with `fsGroup`, and every folder made below it inherits
 * that bit. The sandbox refuses each chmod that has it. So a program that copies a folder with its mode, as `cp -a` does,
 * would fail on such a node and succeed on all others.
 */
import { chmod, lstat, readdir, stat } from 'node:fs/promises'

const SETGID = 0o2000

/** A folder that is closed, foreign, mounted read-only or gone must not keep the node from starting. */
const skip = (): null => null

/** Paths are bytes, because a contract's private files can have any name. */
async function clearFrom(folder: Buffer, mode: number, spared: Buffer): Promise<void> {
  for (const name of (await readdir(folder, 'buffer').catch(skip)) ?? []) {
    const path = Buffer.concat([folder, Buffer.from('/'), name])
    const found = await lstat(path).catch(skip)
    if (found?.isDirectory() && !path.equals(spared)) await clearFrom(path, found.mode, spared)
  }
  if ((mode & SETGID) !== 0) await chmod(folder, mode & 0o7777 & ~SETGID).catch(skip)
}

/**
 * Clears the bit on each of `tops` that has it, and on all folders in it but `spared`. A top comes last, so a start after
 * a kill finishes the work.
 */
export async function clearSetgid(tops: string[], spared: string): Promise<void> {
  for (const top of tops) {
    const mode = (await stat(top).catch(skip))?.mode ?? 0
    if ((mode & SETGID) !== 0) await clearFrom(Buffer.from(top), mode, Buffer.from(spared))
  }
}
