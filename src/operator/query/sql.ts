/**
 * Runs one SQL statement on a database of the state. It uses SQLite's own build for WebAssembly, which the package
 * carries: `node:sqlite` cannot be confined to a VFS of our own.
 */
import { isUtf8 } from 'node:buffer'
import initSqlite, { type Database, type PreparedStatement, type Sqlite3Static } from '@sqlite.org/sqlite-wasm'
import { messageOf } from '../../base/util/thrown.ts'
import type { Cell } from '../admin-api/query.ts'
import { installVfs, openDatabaseFiles, VFS } from './read-only-vfs.ts'
import type { Rows } from './state-paths.ts'

/** SQLite looks whether the node still runs after this many steps of a statement. */
const STEPS_PER_CHECK = 1_000_000
/** Comments, spaces and semicolons. */
const NO_STATEMENT = /--[^\n]*|\/\*.*?\*\/|[\s;]/gs

/** @param path the database's place in the state */
export async function runSql(path: string, sql: string): Promise<Rows> {
  const files = openDatabaseFiles(path)
  if (files === null)
    throw new Error(`the state has no database ${path}: list its keys, or its paths to find a database`)
  const sqlite = await initSqlite()
  installVfs(sqlite, new Map([['database', files]]))
  const statement = explaining(() => prepare(sqlite, connect(sqlite, 'database', 0), sql))
  const columns = statement.getColumnNames()
  const pointer = statement.pointer as number
  function* rows(): Generator<Cell[]> {
    while (explaining(() => statement.step())) yield columns.map((_, index) => readCell(sqlite, pointer, index))
  }
  return { columns, rows: rows() }
}

export function connect({ oo1, capi }: Sqlite3Static, filename: string, attachedMax: number): Database {
  const db = new oo1.DB({ filename, flags: 'r', vfs: VFS })
  // In exclusive mode, SQLite reads a write-ahead log without shared memory.
  db.exec('pragma locking_mode = exclusive; pragma temp_store = memory')
  capi.sqlite3_limit(db, capi.SQLITE_LIMIT_ATTACHED, attachedMax)
  // A node that is killed cannot end this process, and an endless query would outlive it.
  const node = process.ppid
  capi.sqlite3_progress_handler(db, STEPS_PER_CHECK, () => Number(process.ppid !== node), 0)
  return db
}

/** The VFS is what prevents writes. These checks only give a clear refusal. */
function prepare({ capi, wasm }: Sqlite3Static, db: Database, sql: string): PreparedStatement {
  if (sql.replace(NO_STATEMENT, '') === '') throw new Error('the SQL holds only comments: add a statement')
  const statement = db.prepare(sql)
  if (capi.sqlite3_stmt_readonly(statement) === 0 || statement.columnCount === 0)
    throw new Error('a query can only read, as SELECT does: the data changes only through requests to the contract')
  const rest = sql.slice((wasm.cstrToJs(wasm.exports.sqlite3_sql(statement.pointer)) ?? '').length)
  if (rest.replace(NO_STATEMENT, '') !== '')
    throw new Error('a query is one statement: remove what follows the first semicolon')
  return statement
}

/** Removes the result code, with which the library begins each message. */
export function explaining<T>(work: () => T): T {
  try {
    return work()
  } catch (error) {
    const message = messageOf(error).replace(/^.*?result code \d+: /, '')
    throw new Error(message === 'out of memory' ? 'the query needs too much memory: select or sort less' : message)
  }
}

/**
 * The library's own reader would cut text at a zero byte, and hide text that is not UTF-8. Its wrappers in `capi` take
 * much of an export's time, so this calls the WebAssembly functions themselves.
 */
function readCell({ capi, wasm }: Sqlite3Static, statement: number, index: number): Cell {
  const type: number = wasm.exports.sqlite3_column_type(statement, index)
  if (type === capi.SQLITE_NULL) return null
  if (type === capi.SQLITE_INTEGER) {
    const integer: bigint = wasm.exports.sqlite3_column_int64(statement, index)
    return Number.isSafeInteger(Number(integer)) ? Number(integer) : { json: String(integer) }
  }
  if (type === capi.SQLITE_FLOAT) {
    const float: number = wasm.exports.sqlite3_column_double(statement, index)
    // JSON has no infinity, so SQLite's own spelling stands for it.
    return Number.isFinite(float) ? float : { json: float > 0 ? '9e999' : '-9e999' }
  }
  const address: number = wasm.exports.sqlite3_column_blob(statement, index)
  const length: number = wasm.exports.sqlite3_column_bytes(statement, index)
  const bytes = Buffer.from(wasm.heap8u().buffer, address, length)
  return type === capi.SQLITE_TEXT && isUtf8(bytes) ? bytes.toString() : { hex: bytes.toString('hex') }
}
