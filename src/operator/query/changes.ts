/**
 * Finds all that an execution has done to the data, for the dry run of a deploy. The working directory has the states
 * `before/state` and `after/state`.
 *
 * Each file that differs is explained by the comparison of a database or of a library's store, or is counted as a file.
 * What cannot be read is reported as not counted, and never as unchanged.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import initSqlite, { type Sqlite3Static } from '@sqlite.org/sqlite-wasm'
import { messageOf } from '../../base/util/thrown.ts'
import type { Cell } from '../admin-api/query.ts'
import {
  type FileChange,
  type ItemChanges,
  LIBRARY_STORES,
  type MigrationChanges,
  tally,
  within
} from './library-changes.ts'
import { closeDatabaseFiles, type DatabaseFiles, installVfs, openDatabaseFiles } from './read-only-vfs.ts'
import { compareSchemas, compareSettings, type SchemaChange } from './schema-changes.ts'
import { connect, explaining } from './sql.ts'
import { type Rows, STATE } from './state-paths.ts'
import { compareTables, type TableChange } from './table-changes.ts'
import { SIDES, type Side } from './table-pair.ts'

export type { FileChange }

export type DataChange =
  | ({ of: 'table'; database: string } & TableChange)
  | ({ of: 'schema'; database: string } & SchemaChange)
  | ItemChanges
  | MigrationChanges
  | { of: 'unknown'; name: string; reason: string }

const SQLITE_HEADER = 'SQLite format 3\0'
const BESIDE_DATABASE = /-(wal|shm|journal)$/

/** Returns null unless the file is a database of SQLite. A link is compared as a link. */
function openDatabase(side: Side, path: string): DatabaseFiles | null {
  const files = within(side, () => openDatabaseFiles(path))
  const head = Buffer.alloc(SQLITE_HEADER.length)
  if (files !== null) fs.readSync(files.get('')?.fd as number, head, 0, head.length, 0)
  if (head.toString('latin1') === SQLITE_HEADER && fs.lstatSync(join(STATE, path)).isFile()) return files
  closeDatabaseFiles(files)
  return null
}

function compareDatabase(sqlite: Sqlite3Static, sides: string[], database: string): DataChange[] {
  const db = connect(sqlite, ':memory:', SIDES.length)
  try {
    for (const side of SIDES) db.exec(`attach '${sides.includes(side) ? side : ':memory:'}' as ${side}`)
    const tables = compareTables(db)
    const ofRows = tables.map(
      (change): DataChange =>
        'reason' in change
          ? { of: 'unknown', name: `table ${change.table} of ${database}`, reason: change.reason }
          : { of: 'table', database, ...change }
    )
    const counted = tables.flatMap((change) => ('reason' in change ? [] : change))
    const ofSchema = attempt(`the schema of ${database}`, () =>
      [...compareSchemas(db, counted), ...(sides.length === SIDES.length ? compareSettings(db) : [])].map((change) => ({
        of: 'schema',
        database,
        ...change
      }))
    )
    return [...ofRows, ...ofSchema]
  } finally {
    db.close()
  }
}

function attempt(name: string, count: () => DataChange[]): DataChange[] {
  try {
    return explaining(count)
  } catch (error) {
    return [{ of: 'unknown', name, reason: messageOf(error) }]
  }
}

/** Returns a row for each `DataChange`, whose only cell is its JSON. */
export async function listChanges(differing: FileChange[]): Promise<Rows> {
  const sqlite = await initSqlite()
  const open = new Map<string, DatabaseFiles>()
  installVfs(sqlite, open)
  const others = differing.filter(({ path }) => !LIBRARY_STORES.some(({ owns }) => owns.test(path)))
  const ownerOf = (path: string) => path.replace(BESIDE_DATABASE, '')
  const added = new Set(differing.flatMap(({ path, kind }) => (kind === 'added' ? path : [])))
  const explained = new Set<string>()
  function countTables(path: string): DataChange[] {
    try {
      for (const side of SIDES) {
        const files = openDatabase(side, path)
        if (files !== null) open.set(side, files)
      }
      if (open.size === 0) return []
      const changes = compareDatabase(sqlite, [...open.keys()], path)
      if (open.size === SIDES.length || (added.has(path) && changes.length > 0)) explained.add(path)
      return changes
    } finally {
      for (const files of open.values()) closeDatabaseFiles(files)
      open.clear()
    }
  }
  const changes = [
    ...[...new Set(others.map(({ path }) => ownerOf(path)))].flatMap((path) => attempt(path, () => countTables(path))),
    ...LIBRARY_STORES.flatMap(({ name, owns, compare }) => {
      const files = differing.filter(({ path }) => owns.test(path))
      return files.length === 0 ? [] : attempt(name, () => compare(files))
    }),
    ...tally(
      'files',
      others.filter(({ path }) => !explained.has(ownerOf(path)))
    )
  ]
  return { columns: ['change'], rows: changes.map((change): Cell[] => [JSON.stringify(change)]) }
}
