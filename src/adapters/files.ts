/**
 * File system helpers for the adapter's private copies of bin/ (mirror.ts) and of the state (http/state-copy.ts):
 * recursive listings, and the comparison of two listings.
 */
import { accessSync, type BigIntStats, constants, lstatSync, readdirSync, statfsSync } from 'node:fs'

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

/** Lists the symbolic links below `root`. It reads only names, since it may run for each request. */
export function listLinks(root: string): string[] {
  const folders = [root]
  const links: string[] = []
  for (const folder of folders) {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      if (entry.isDirectory()) folders.push(`${folder}/${entry.name}`)
      else if (entry.isSymbolicLink()) links.push(`${folder}/${entry.name}`)
    }
  }
  return links
}

export function roomIn(folder: string): number {
  const { bavail, bsize } = statfsSync(folder)
  return bavail * bsize
}

export function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK)
    return true
  } catch {
    return false
  }
}

function isUnchanged(before: BigIntStats, after: BigIntStats | undefined): boolean {
  if (after === undefined) return false
  const { ino, size, mode, mtimeNs } = before
  const isEqual = ino === after.ino && size === after.size && mode === after.mode && mtimeNs === after.mtimeNs
  return isEqual || (before.isDirectory() && after.isDirectory())
}

/** Lists the paths that were added, removed or written between two listings. It runs for each read. */
export function findWritten(before: Entries, after: Entries): string[] {
  const written: string[] = []
  for (const [path, stats] of before) if (!isUnchanged(stats, after.get(path))) written.push(path)
  for (const path of after.keys()) if (!before.has(path)) written.push(path)
  return written
}
