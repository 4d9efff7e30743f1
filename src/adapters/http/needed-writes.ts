/**
 * Decides whether a later request may need what a read has written. If so, the read is promoted (promotion.ts).
 *
 * To promote too much costs a ledger, and to promote too little loses a write. So every write counts, except for these:
 *
 * - A file or a row that is the same as in the state, apart from its times.
 * - A log. In an SQLite database, the table's name tells that, and otherwise the path.
 * - A cache or a temporary file, unless it holds sessions, or the response refers to it, as to a thumbnail.
 * - A new session file that is empty, and a new folder.
 */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { basename } from 'node:path'
import { findChangedTables, type Spell, type Value } from '../sqlite-rows.js'
import { journalModeOf } from '../wal.js'
import type { HttpRequest, HttpResponse } from './message.js'
import { isNamedAsCache, isNamedAsLog, isNamedAsSession, readQuietly } from './passing-writes.js'
import { differsOnlyInTimes, spellWithoutTime, withoutTimes } from './times.js'

/** A larger file counts as changed, without being read. */
const COMPARED_BYTES_MAX = 4 * 1024 * 1024
/** Each search goes through the whole response. */
const SEARCHED_FILES_MAX = 128
const STAMP_LENGTH = 32
const COMPANION = /-(wal|shm|journal)$/
/** The key of a cache's entry is no longer than this. */
const KEY_BYTES_MAX = 256
/** SQLite keeps these tables for itself, and changes them only along with others. */
const BOOKKEEPING = /^sqlite_(sequence|stat\d)$/

export interface WritingRead {
  request: HttpRequest
  response: HttpResponse
  /** What it has written, as paths of the copy. */
  paths: string[]
  stateDir: string
  copyDir: string
}

export interface NeededWrite {
  /** One of the paths. */
  path: string
  /** A hash of what the read has overwritten. It is null if the read has also added something. */
  stamp: string | null
}

/** `old` is what the state has in the place of a write, or null for an addition. */
type Change = { path: string; old: string | Buffer | null }

/** The words of a table's name may also be joined as in `AuditLog`. */
const toWords = (table: string): string => table.replace(/(?<=[a-z])(?=[A-Z])/g, '_')

const isDisposable = (name: string): boolean => isNamedAsLog(name) || (isNamedAsCache(name) && !isNamedAsSession(name))

function spellValue(value: Value): string | null {
  if (value === null) return null
  return Buffer.isBuffer(value) ? `'${withoutTimes(value.toString('latin1'))}` : spellWithoutTime(value)
}

/** Frameworks keep sessions in their cache, under keys that say so. */
const isSessionKey = (value: Value): boolean =>
  Buffer.isBuffer(value) && value.length <= KEY_BYTES_MAX && /sess/i.test(value.toString('latin1'))

function findDatabaseChanges(path: string, { paths, stateDir, copyDir }: WritingRead): Change[] {
  const isInCache = isDisposable(basename(path))
  const spell: Spell = (table, id, values) => {
    const name = toWords(table)
    if (BOOKKEEPING.test(table) || isNamedAsLog(name)) return null
    const isCache = isInCache || isNamedAsCache(name) || /cache$/i.test(name)
    const isSession = isNamedAsSession(name) || (isCache && !isNamedAsLog(basename(path)) && values.some(isSessionKey))
    if (isCache && !isSession) return null
    // Session stores prolong a row by replacing it, which gives it a new id.
    return JSON.stringify([isSession ? '' : String(id), ...values.map(spellValue)])
  }
  const changes = findChangedTables(`${stateDir}/${path}`, `${copyDir}/${path}`, spell, !paths.includes(path))
  if (changes === null) return isInCache ? [] : [{ path, old: null }]
  return changes.map(({ table, removed, added }) => ({
    path,
    old: added.length > removed.length ? null : JSON.stringify([table, removed.sort()])
  }))
}

/** A name that the request has brought along tells nothing: the next such request makes the file again. */
function isReferredTo(path: string, { request, response }: WritingRead): boolean {
  const name = basename(path)
  const words = [...(name.includes('.') ? [name] : []), ...(name.match(/[\dA-Za-z]{16,}/g) ?? [])]
  const pointers = response.headers.filter(([header]) => header === 'location' || header === 'set-cookie').join()
  const isIn = (word: string) => pointers.includes(word) || response.body.includes(word)
  return words.some((word) => !request.target.includes(word) && isIn(word))
}

function statOf(place: string): fs.Stats | undefined {
  try {
    return fs.lstatSync(place)
  } catch {
    // A file may have taken the place of one of its folders.
    return undefined
  }
}

function findFileChanges(path: string, { stateDir, copyDir }: WritingRead): Change[] {
  const [before, after] = [statOf(`${stateDir}/${path}`), statOf(`${copyDir}/${path}`)]
  const isNothing = after === undefined || after.isDirectory() || (after.size === 0 && isNamedAsSession(path))
  if (before === undefined) return isNothing ? [] : [{ path, old: null }]
  if (!before.isFile() || !after?.isFile() || Math.max(before.size, after.size) > COMPARED_BYTES_MAX)
    return [{ path, old: null }]
  // Only a file's owner may read it without a trace, and only the copy's access times are watched.
  const [old, now] = [fs.readFileSync(`${stateDir}/${path}`), readQuietly(`${copyDir}/${path}`)]
  return now !== undefined && differsOnlyInTimes(old, now) ? [] : [{ path, old }]
}

/** Returns null if no later request needs anything of this read. */
export function findNeededWrite(read: WritingRead): NeededWrite | null {
  const isDatabase = (path: string) => statOf(`${read.stateDir}/${path}`) && journalModeOf(`${read.stateDir}/${path}`)
  const mainOf = (path: string) => path.replace(COMPANION, '')
  const files = read.paths.filter((path) => !isDatabase(mainOf(path)))
  const cached = files.filter((path) => isDisposable(path) && !isNamedAsLog(path)).slice(0, SEARCHED_FILES_MAX)
  const suspects = [
    ...files.filter((path) => !isDisposable(path)),
    ...cached.filter((path) => isReferredTo(path, read))
  ]
  const hash = createHash('sha256')
  let found: string | null = null
  for (const each of [...suspects, ...new Set(read.paths.map(mainOf).filter(isDatabase))]) {
    for (const { path, old } of (isDatabase(each) ? findDatabaseChanges : findFileChanges)(each, read)) {
      if (old === null) return { path, stamp: null }
      hash.update(`${path}\0${old.length}\0`).update(old)
      found ??= path
    }
  }
  return found === null ? null : { path: found, stamp: hash.digest('hex').slice(0, STAMP_LENGTH) }
}
