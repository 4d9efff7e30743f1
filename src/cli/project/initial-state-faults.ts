/**
 * Finds the files of a project's initial state that the contract libraries would ignore or could not read, such as a
 * key file that is not JSON. They are reported before the state becomes part of a network's genesis.
 */
import { isUtf8 } from 'node:buffer'
import { open, readFile, stat } from 'node:fs/promises'
import { readRange, withOpen } from '../../base/util/files.ts'
import { isJson } from '../../base/util/json.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { Listing } from '../../governance/programs/listing.ts'
import { type InitialState, placeOf } from './initial-state.ts'

const KEY_FILES = 'state/kv/'
const SQLITE_HEAD = 'SQLite format 3\0'
const SEARCHED_BYTES = 64 * 1024 * 1024

const readHead = (place: string) => withOpen(open(place, 'r'), (file) => readRange(file, 0, SQLITE_HEAD.length))

async function checkKeyFile(name: string, place: string): Promise<string | null> {
  if (!name.endsWith('.json'))
    return /\.json(\.txt)?$/i.test(name) ? 'would be ignored: end its name with .json, in lower case' : null
  if (name.includes('/')) return `is in a subfolder: name it ${KEY_FILES}${name.replaceAll('/', '%2F')}`
  if (name.includes('%2f')) return 'has %2f in its name: write a slash as %2F'
  const bytes = await readFile(place)
  if (!isUtf8(bytes) || bytes.includes(0)) return 'is not UTF-8: save it in that encoding'
  return isJson(bytes.toString().replace(/^\ufeff/, ''))
    ? null
    : 'is not JSON: it must hold one value, with text in double quotes, and no comment or trailing comma'
}

async function checkStateFile(path: string, place: string): Promise<string | null> {
  if (path.startsWith(KEY_FILES)) return await checkKeyFile(path.slice(KEY_FILES.length), place)
  if (path === 'state/db.sqlite') {
    const isDatabase = ['', SQLITE_HEAD].includes((await readHead(place)).toString('latin1'))
    return isDatabase ? null : 'is not an SQLite database: if it holds SQL, turn it into a migration'
  }
  if (path !== 'state/db.sqlite-wal' && path !== 'state/db.sqlite-journal') return null
  // SQLite may leave such a file behind empty, or with zeros at its start.
  if ((await readHead(place)).every((byte) => byte === 0)) return null
  return 'holds changes that reads would miss: close the database everywhere, and run `sqlite3 state/db.sqlite vacuum`'
}

/** Returns a sentence for each file at fault. */
export async function findInitialStateFaults(state: InitialState): Promise<string[]> {
  const faults: string[] = []
  for (const path of [...state.taken].sort()) {
    const fault = await checkStateFile(path, placeOf(state, path)).catch(
      (error) => `cannot be read: ${messageOf(error)}`
    )
    if (fault !== null) faults.push(`${path} ${fault}`)
  }
  return faults
}

/** A program without one of our libraries may give these files any meaning. Bundles and compiled programs keep the texts. */
export async function holdsStoreLibrary({ files, sources }: Listing): Promise<boolean> {
  for (const { path, link } of files) {
    const source = sources.get(path) as string
    if (link !== undefined || (await stat(source)).size > SEARCHED_BYTES) continue
    const bytes = await readFile(source)
    if (bytes.includes('must start this contract: try') && bytes.includes('state/kv')) return true
  }
  return false
}
