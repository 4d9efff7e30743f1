/**
 * An adapted program runs from a private copy of bin/, the mirror (mirror.ts). This file decides which files are really
 * copied, and which are only linked. Ledgers, reads and `check` all use this plan.
 *
 * Whatever is not copied is `shared`: a link to a folder that has no data beside it. Runtimes resolve links, so shared
 * code does not find the data from its own location. That suits installed packages, which are most of a program.
 *
 * If not everything fits, as in the /tmp of a read, more is shared. The room goes to the files that are likeliest to look
 * for the data: code before other files, and those near the top, where entry points and settings lie, before deeper ones.
 * A link takes room too, so a folder with nothing to copy becomes one link.
 */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { BYTECODE, isThere, SEED_DATA } from './data.ts'

export const CODE = /\.([cm]?js|py|php|rb|pl|lua|sh|jar|class|so|node|wasm)$/
/** Entry points also have these extensions, or none. */
const OTHER_CODE = /\.([cm]?ts|ru|f?cgi|[pw]sgi|pm|inc|phar)$|(^|\/)[^./]+$/
/** Every entry takes this much room beside its content. */
const BLOCK_BYTES = 4096
/** A file that would take more than this share of the room comes last of its kind, so that it does not crowd out many others. */
const LARGE_SHARE = 1 / 16
const NPM_FOLDER = /(^|\/)node_modules(\/@[^/]+)?$/

export type Kind = 'folder' | 'file' | 'link' | 'shared'

export interface Entry {
  path: string
  kind: Kind
  size: number
  /** Of the original, if bin/ has one. */
  stats?: fs.Stats
}

export const parentOf = (path: string): string => (path.includes('/') ? dirname(path) : '')

export const bytesOf = (entries: Entry[]): number => entries.reduce((sum, { size }) => sum + size + BLOCK_BYTES, 0)

/** Lists what pip has installed into a folder. */
function findPipPackages(folder: string, names: string[]): string[] {
  return names.flatMap((name) => {
    if (!name.endsWith('.dist-info')) return []
    const list = `${folder}/${name}/top_level.txt`
    const tops = isThere(list) ? fs.readFileSync(list, 'utf8').split(/\s+/) : []
    return [name, name.replace(/-.*/, '').toLowerCase(), ...tops]
  })
}

/** True if a folder of npm has a link to the program's own code, as a workspace or a `file:` dependency gets. */
function hasOwnPackage(source: string, folder: string): boolean {
  return fs.readdirSync(join(source, folder), { withFileTypes: true }).some((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return NPM_FOLDER.test(path) && hasOwnPackage(source, path)
    return entry.isSymbolicLink() && !/(^|\/)node_modules\//.test(join(folder, fs.readlinkSync(join(source, path))))
  })
}

/**
 * Lists what the mirror needs, each folder before its content.
 *
 * @param source the program's bin/
 * @param written the data and the local paths, which the mirror provides by itself
 * @param sharesPackages links the packages of npm and pip that hold none of those paths
 */
export function planMirror(source: string, written: string[], sharesPackages: boolean): Entry[] {
  const entries: Entry[] = []
  const folders = ['']
  for (const folder of folders) {
    const from = join(source, folder)
    const found = isThere(from) ? fs.readdirSync(from) : []
    const prefix = folder === '' ? '' : `${folder}/`
    const toData = written.flatMap((path) => (path.startsWith(prefix) ? path.slice(prefix.length).split('/', 1) : []))
    const packages = new Set(['node_modules', ...(NPM_FOLDER.test(folder) ? found : findPipPackages(from, found))])
    for (const name of [...new Set([...found, ...toData])].sort()) {
      const path = prefix + name
      if (written.includes(path) || path === SEED_DATA) continue
      // bin/ may lack a folder on the way to a data path.
      const stats = toData.includes(name) ? undefined : fs.lstatSync(join(source, path))
      const isOwn = () => stats?.isDirectory() && NPM_FOLDER.test(path) && hasOwnPackage(source, path)
      let kind: Kind = stats?.isFile() ? 'file' : 'folder'
      if (stats?.isSymbolicLink()) kind = 'link'
      else if (path === BYTECODE || (stats && sharesPackages && packages.has(name) && !isOwn())) kind = 'shared'
      entries.push({ path, kind, size: kind === 'file' ? Number(stats?.size) : 0, ...(stats && { stats }) })
      if (kind === 'folder') folders.push(path)
    }
  }
  return entries
}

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
