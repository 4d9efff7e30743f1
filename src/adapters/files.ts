/**
 * File system helpers for the adapter's private copies of bin/ (mirror.ts) and of the state (http/state-copy.ts):
 * recursive listings, and the comparison of two listings.
 */
import {
  accessSync,
  type BigIntStats,
  chmodSync,
  constants,
  type Dirent,
  lstatSync,
  readdirSync,
  statfsSync
} from 'node:fs'

/** A folder's entries by their paths in it. A folder comes before its content. */
export type Entries = Map<string, BigIntStats>

/** Lists everything below `root`, without following links. @param listNames lists one folder */
export function listEntries(root: string, listNames = (folder: string): string[] => readdirSync(folder)): Entries {
  const entries: Entries = new Map()
  const folders = ['']
  for (const folder of folders) {
    for (const name of listNames(`${root}/${folder}`)) {
      const path = folder + name
      // A server may be removing a journal just now.
      const stats = lstatSync(`${root}/${path}`, { bigint: true, throwIfNoEntry: false })
      if (stats === undefined) continue
      entries.set(path, stats)
      if (stats.isDirectory()) folders.push(`${path}/`)
    }
  }
  return entries
}

/** Lists the chosen entries below `root`, other than folders. It reads only names, since it may run for each request. */
export function findBelow(root: string, isChosen: (entry: Dirent) => boolean): string[] {
  const folders = [root]
  const found: string[] = []
  for (const folder of folders) {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      if (entry.isDirectory()) folders.push(`${folder}/${entry.name}`)
      else if (isChosen(entry)) found.push(`${folder}/${entry.name}`)
    }
  }
  return found
}

/**
 * Repeats `work` if a folder's mode has made it fail, as after `chmod -R 644`. Between ledgers, the node gives a folder's owner
 * all rights too. The program must not be running.
 */
export async function despiteModes<Result>(root: string, work: () => Result | Promise<Result>): Promise<Result> {
  try {
    return await work()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error
  }
  const folders = [root]
  for (const folder of folders) {
    const { mode } = lstatSync(folder)
    if ((mode & 0o700) !== 0o700) chmodSync(folder, mode | 0o700)
    for (const entry of readdirSync(folder, { withFileTypes: true }))
      if (entry.isDirectory()) folders.push(`${folder}/${entry.name}`)
  }
  return await work()
}

export function roomIn(folder: string): number {
  const { bavail, bsize } = statfsSync(folder)
  return bavail * bsize
}

export function mayAccess(path: string, mode: number): boolean {
  try {
    accessSync(path, mode)
    return true
  } catch {
    return false
  }
}

export const isWritable = (folder: string): boolean => mayAccess(folder, constants.W_OK)

type Comparison = (before: BigIntStats, after: BigIntStats) => boolean

/** Misses a write that keeps the size and then sets the old time again. It suits files that only the node writes. */
export const hasSameContentStats: Comparison = (before, after) =>
  before.ino === after.ino &&
  before.size === after.size &&
  before.mode === after.mode &&
  before.mtimeNs === after.mtimeNs

/**
 * No program can set the change time, so this finds each write by a system call once the file clock has ticked. A rename, a
 * hard link or a `chmod` counts as one too.
 */
export const hasSameStats: Comparison = (before, after) =>
  before.ctimeNs === after.ctimeNs && hasSameContentStats(before, after)

/** Lists the paths that were added, removed or written between two listings. It runs for each read. */
export function findWritten(before: Entries, after: Entries, isSame = hasSameContentStats): string[] {
  const written: string[] = []
  for (const [path, old] of before) {
    const now = after.get(path)
    if (now === undefined || !(isSame(old, now) || (old.isDirectory() && now.isDirectory()))) written.push(path)
  }
  for (const path of after.keys()) if (!before.has(path)) written.push(path)
  return written
}
