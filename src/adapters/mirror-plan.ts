/**
 * Chooses what the mirror of bin/ (mirror.ts) copies if not everything fits, as in the /tmp of a read.
 *
 * Whatever is not copied is `shared`: a link to the real bin/, which has no data beside it. Runtimes resolve links, so
 * shared code does not find the data from its own location. The room therefore goes to the files that are likeliest to
 * look for it: code before other files, and those near the top, where entry points and settings lie, before deeper ones.
 * A link takes room too, so a folder with nothing to copy becomes one link.
 */
import { dirname } from 'node:path'

export const CODE = /\.([cm]?js|py|php|rb|pl|lua|sh|jar|class|so|node|wasm)$/
/** Entry points also have these extensions, or none. */
const OTHER_CODE = /\.([cm]?ts|ru|f?cgi|[pw]sgi|pm|inc|phar)$|(^|\/)[^./]+$/
/** Every entry takes this much room beside its content. */
const BLOCK_BYTES = 4096
/** A file that would take more than this share of the room comes last of its kind, so that it does not crowd out many others. */
const LARGE_SHARE = 1 / 16

export type Kind = 'folder' | 'file' | 'link' | 'shared'

export interface Entry {
  path: string
  kind: Kind
  size: number
}

export const parentOf = (path: string): string => (path.includes('/') ? dirname(path) : '')

export const bytesOf = (entries: Entry[]): number => entries.reduce((sum, { size }) => sum + size + BLOCK_BYTES, 0)

function listAncestors(path: string): string[] {
  const parent = parentOf(path)
  return parent === '' ? [] : [parent, ...listAncestors(parent)]
}

/**
 * @param entries each folder before its content, which also holds for the result
 * @param written the data and the local paths, whose folders must be real
 */
export function fitInto(room: number, entries: Entry[], written: string[]): Entry[] {
  if (bytesOf(entries) <= room) return entries
  const linkBytes = new Map<string, number>()
  for (const { path } of entries) linkBytes.set(parentOf(path), (linkBytes.get(parentOf(path)) ?? 0) + BLOCK_BYTES)
  const costOf = (folders: string[]) => folders.reduce((sum, folder) => sum + (linkBytes.get(folder) ?? 0), 0)
  const made = new Set(['', ...written.flatMap(listAncestors)])
  let left = room - costOf([...made])
  const rankOf = ({ path, kind, size }: Entry): number => {
    // A link of the program may lead to its data.
    if (kind === 'link') return 0
    const rank = CODE.test(path) || OTHER_CODE.test(path) ? 1 : 3
    return size > LARGE_SHARE * room ? rank + 1 : rank
  }
  const wanted = entries
    .filter(({ kind }) => kind === 'file' || kind === 'link')
    .map((entry) => ({ ...entry, rank: rankOf(entry), folders: listAncestors(entry.path) }))
    .sort((a, b) => a.rank - b.rank || a.folders.length - b.folders.length || a.size - b.size)
  for (const { path, size, folders } of wanted) {
    const cost = size + costOf(folders.filter((folder) => !made.has(folder)))
    if (cost > 0 && cost > left) continue
    left -= cost
    for (const each of [path, ...folders]) made.add(each)
  }
  return entries
    .filter(({ path }) => made.has(parentOf(path)))
    .map((entry) => (made.has(entry.path) ? entry : { ...entry, kind: 'shared', size: 0 }))
}
