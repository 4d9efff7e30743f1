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
const COMPANION = /-(wal|shm|journal)$/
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

/** The words of a table's name may also be joined as in `AuditLog`. */
const toWords = (table: string): string => table.replace(/(?<=[a-z])(?=[A-Z])/g, '_')

const isDisposable = (name: string): boolean => isNamedAsLog(name) || (isNamedAsCache(name) && !isNamedAsSession(name))

function spellValue(value: Value): string | null {
  if (value === null) return null
  return Buffer.isBuffer(value) ? `'${withoutTimes(value.toString('latin1'))}` : spellWithoutTime(value)
}

/** Session stores prolong a row by replacing it, which gives it a new id. */
const spellRow: Spell = (table, id, values) =>
  JSON.stringify([isNamedAsSession(toWords(table)) ? '' : String(id), ...values.map(spellValue)])

function isDatabaseNeeded(path: string, { paths, stateDir, copyDir }: WritingRead): boolean {
  const tables = findChangedTables(`${stateDir}/${path}`, `${copyDir}/${path}`, spellRow, !paths.includes(path))
  const names = tables?.filter((table) => !BOOKKEEPING.test(table)).map(toWords)
  if (isDisposable(basename(path))) return names?.some(isNamedAsSession) === true
  return names === undefined || !names.every(isDisposable)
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

function isFileNeeded(path: string, { stateDir, copyDir }: WritingRead): boolean {
  const places = [`${stateDir}/${path}`, `${copyDir}/${path}`]
  const [before, after] = places.map(statOf)
  if (before === undefined)
    return after !== undefined && !after.isDirectory() && (after.size > 0 || !isNamedAsSession(path))
  if (after === undefined || !before.isFile() || !after.isFile()) return true
  if (Math.max(before.size, after.size) > COMPARED_BYTES_MAX) return true
  // Only a file's owner may read it without a trace, and only the copy's access times are watched.
  const [old, now] = [fs.readFileSync(`${stateDir}/${path}`), readQuietly(`${copyDir}/${path}`)]
  return now === undefined || !differsOnlyInTimes(old, now)
}

/** Returns a path that a later request may need, or null. */
export function findNeededWrite(read: WritingRead): string | null {
  const isDatabase = (path: string) => statOf(`${read.stateDir}/${path}`) && journalModeOf(`${read.stateDir}/${path}`)
  const mainOf = (path: string) => path.replace(COMPANION, '')
  const files = read.paths.filter((path) => !isDatabase(mainOf(path)))
  const databases = new Set(read.paths.map(mainOf).filter(isDatabase))
  const cached = files.filter((path) => isDisposable(path) && !isNamedAsLog(path)).slice(0, SEARCHED_FILES_MAX)
  return (
    files.find((path) => !isDisposable(path) && isFileNeeded(path, read)) ??
    cached.find((path) => isReferredTo(path, read) && isFileNeeded(path, read)) ??
    [...databases].find((path) => isDatabaseNeeded(path, read)) ??
    null
  )
}
