/**
 * Counts what an execution has done to the data, for the dry run of a deploy. The working directory has the states
 * `before/state` and `after/state`. The readers of this folder, and those of the contract library, find a state by the
 * working directory, so each is called from within its side.
 *
 * What cannot be read is reported as not counted, and never as unchanged.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import initSqlite, { type Sqlite3Static } from '@sqlite.org/sqlite-wasm'
import type { Cell } from '../admin/query.js'
import { messageOf } from '../base/thrown.js'
import { listKeys } from './lists.js'
import { closeDatabaseFiles, type DatabaseFiles, installVfs, openDatabaseFiles } from './read-only-vfs.js'
import { compareSchemas, type SchemaChange } from './schema-changes.js'
import { connect, explaining } from './sql.js'
import type { Rows } from './state-paths.js'
import { compareTables, type TableChange } from './table-changes.js'
import type { Counts } from './table-pair.js'

export interface FileChange {
  path: string
  kind: keyof Counts
}

/** `files` stands for all that is neither a database nor the store of keys. */
export type DataChange =
  | ({ of: 'table'; database: string } & TableChange)
  | ({ of: 'schema'; database: string } & SchemaChange)
  | ({ of: 'keys' | 'files' /** The first of those that are changed or deleted. */; examples: string[] } & Counts)
  | { of: 'unknown'; name: string; reason: string }

const SIDES = ['before', 'after'] as const
type Side = (typeof SIDES)[number]

const HOME = process.cwd()
const SQLITE_HEADER = 'SQLite format 3\0'
const BESIDE_DATABASE = /-(wal|shm|journal)$/
/** The libraries' own notes, which change with every migration and hold no data. */
const BOOKKEEPING = /^(migrations\.(count|sums)|(kv\.tree|hp-jobs)\.purge)$/
/** A program without a library may keep other files in `kv/`, which no list of keys would show. */
const OF_KEYS = /^(kv\.tree\/|kv\/[^/]*\.json$)/
const EXAMPLES_MAX = 3

function within<T>(side: Side, read: () => T): T {
  process.chdir(join(HOME, side))
  return read()
}

function tally(of: 'keys' | 'files', changes: Iterable<FileChange>): DataChange[] {
  const counts = { added: 0, changed: 0, deleted: 0 }
  const examples: string[] = []
  for (const { path, kind } of changes) {
    counts[kind]++
    if (kind !== 'added' && examples.length < EXAMPLES_MAX) examples.push(path)
  }
  return counts.added + counts.changed + counts.deleted === 0 ? [] : [{ of, ...counts, examples }]
}

/** Merges the two lists, which ascend by the bytes of their keys, so that no store has to fit into memory. */
function* compareKeys(): Generator<FileChange> {
  const follow = (side: Side) => {
    const rows = within(side, () => listKeys('').rows[Symbol.iterator]())
    return (): [string, { json: string }] | undefined => within(side, () => rows.next().value)
  }
  const nextOld = follow('before')
  const nextNew = follow('after')
  let old = nextOld()
  let now = nextNew()
  while (old !== undefined || now !== undefined) {
    const order = old && now ? Buffer.compare(Buffer.from(old[0]), Buffer.from(now[0])) : old ? -1 : 1
    if (old && order < 0) yield { path: old[0], kind: 'deleted' }
    else if (now && order > 0) yield { path: now[0], kind: 'added' }
    else if (old && old[1].json !== now?.[1].json) yield { path: old[0], kind: 'changed' }
    if (order <= 0) old = nextOld()
    if (order >= 0) now = nextNew()
  }
}

/** Returns null unless the file is a database of SQLite. */
function openDatabase(side: Side, path: string): DatabaseFiles | null {
  const files = within(side, () => openDatabaseFiles(path))
  const head = Buffer.alloc(SQLITE_HEADER.length)
  if (files !== null) fs.readSync(files.get('')?.fd as number, head, 0, head.length, 0)
  if (head.toString('latin1') === SQLITE_HEADER) return files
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
      compareSchemas(db, counted).map((change) => ({ of: 'schema', database, ...change }))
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
  const others = differing.filter(({ path }) => !OF_KEYS.test(path) && !BOOKKEEPING.test(path))
  const ownerOf = (path: string) => path.replace(BESIDE_DATABASE, '')
  const databases = new Set<string>()
  function countTables(path: string): DataChange[] {
    try {
      for (const side of SIDES) {
        const files = openDatabase(side, path)
        if (files !== null) open.set(side, files)
      }
      if (open.size === 0) return []
      databases.add(path)
      return compareDatabase(sqlite, [...open.keys()], path)
    } finally {
      for (const files of open.values()) closeDatabaseFiles(files)
      open.clear()
    }
  }
  const changes = [
    ...[...new Set(others.map(({ path }) => ownerOf(path)))].flatMap((path) => attempt(path, () => countTables(path))),
    ...(differing.some(({ path }) => OF_KEYS.test(path))
      ? attempt('the keys', () => tally('keys', compareKeys()))
      : []),
    ...tally(
      'files',
      others.filter(({ path }) => !databases.has(ownerOf(path)))
    )
  ]
  return { columns: ['change'], rows: changes.map((change): Cell[] => [JSON.stringify(change)]) }
}
