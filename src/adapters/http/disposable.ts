/**
 * The option `disposable`: the paths and SQLite tables whose changes by a read are thrown away, and need no ledger.
 * Whatever this list matches by mistake is lost, so it matches whole names only.
 *
 * `cache/` is a folder at any depth, `*.log` a file at any depth, `state/var/tmp/` one folder, and `table:hits` a table.
 */
import { matches } from './writing-paths.ts'

export const ANY_LOG = '*.log'
/** Python makes these files again from their sources. Any other name may be that of data. */
export const DEFAULT_DISPOSABLE = ['__pycache__/']
export const DISPOSABLE_MAX = 32
export const TABLE = 'table:'
/** Data beside the code lies in the state under the same path. */
const ANCHOR = /^(state|bin)\/(?=.)/
/** LevelDB and its kin keep their data in such files. */
const NUMBERED_LOG = /^\d+\.log$/

/** What a read has changed: a path of the state, which ends with a slash for a folder, or a table of that file. */
export interface Change {
  path: string
  table?: string
  /** The file holds data, although it is named like a log. Only an entry that names it or its folder covers it. */
  isStore?: boolean
}

/** The entry that would match just this change. */
export const nameOf = ({ path, table }: Change): string => (table === undefined ? `state/${path}` : TABLE + table)

export function isDisposableEntry(entry: unknown): boolean {
  if (typeof entry !== 'string' || /[\p{Cc}\p{Cs}\\]/u.test(entry) || encodeURI(entry).length > 240) return false
  if (entry.startsWith(TABLE)) return /^\S/.test(entry.slice(TABLE.length))
  const names = entry.replace(/\/$/, '').split('/')
  return names.every((name) => !/^\.{0,2}$/.test(name)) && (names.length === 1 || ANCHOR.test(entry))
}

function covers(entry: string, { path, table, isStore }: Change): boolean {
  // SQLite ignores the case of names.
  if (entry.startsWith(TABLE)) return table !== undefined && matches(entry.toLowerCase(), TABLE + table.toLowerCase())
  const isFolder = entry.endsWith('/')
  const wanted = entry.replace(ANCHOR, '').replace(/\/$/, '').split('/')
  const folders = path.split('/')
  const file = folders.pop() as string
  if (!isFolder && (file === '' || (entry === ANY_LOG && (isStore || NUMBERED_LOG.test(file))))) return false
  if (!ANCHOR.test(entry)) return (isFolder ? folders : [file]).some((name) => matches(wanted[0] as string, name))
  const names = isFolder ? folders.slice(0, wanted.length) : [...folders, file]
  return names.length === wanted.length && names.every((name, at) => matches(wanted[at] as string, name))
}

export const findEntry = (list: readonly string[], change: Change): string | undefined =>
  list.find((entry) => covers(entry, change))
