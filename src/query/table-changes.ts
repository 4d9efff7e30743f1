/** Lists the tables that differ between two versions of a database, which are attached as `before` and `after`. */
import type { Database } from '@sqlite.org/sqlite-wasm'
import { messageOf } from '../base/thrown.js'
import { explaining } from './sql.js'
import { has } from './sql-names.js'
import { type RowChanges, readTable, TablePair } from './table-pair.js'

export interface TableChange extends RowChanges {
  table: string
  /** The number of rows before. */
  rows: number
  schema: 'created' | 'dropped' | 'kept'
  /** The new table that holds exactly the rows of this one. */
  renamedTo?: string
}

const NO_CHANGES: RowChanges = {
  added: 0,
  changed: 0,
  deleted: 0,
  changedColumns: [],
  addedColumns: [],
  droppedColumns: [],
  droppedValues: [],
  renamedColumns: []
}

/** A shadow table holds the index of a virtual table, and no data of its own. */
function listTables(db: Database, side: string): string[] {
  const sql = `select name from pragma_table_list
    where schema = ? and type in ('table', 'virtual') and name not glob 'sqlite_*' order by name`
  return db.selectValues(sql, [side]).map(String)
}

function compareKept(db: Database, table: string): TableChange[] {
  const old = readTable(db, 'before', table)
  const changes = new TablePair(db, old, readTable(db, 'after', table)).compare()
  const { added, changed, deleted, addedColumns, droppedColumns, renamedColumns } = changes
  const isSame = added + changed + deleted + addedColumns.length + droppedColumns.length + renamedColumns.length === 0
  return isSame ? [] : [{ table, schema: 'kept', rows: old.rows, ...changes }]
}

/** Looks for the table's rows among the `created` tables, and takes out the one that has them. */
function compareMissing(db: Database, table: string, created: Map<string, number>): TableChange[] {
  const old = readTable(db, 'before', table)
  for (const [renamedTo, rows] of created) {
    if (rows !== old.rows) continue
    const now = readTable(db, 'after', renamedTo)
    if (rows === 0 && !old.columns.every((name) => has(now.columns, name))) continue
    const changes = new TablePair(db, old, now).compare()
    if (changes.changed + changes.deleted > 0) continue
    created.delete(renamedTo)
    return [{ table, schema: 'kept', rows, renamedTo, ...changes }]
  }
  return [{ ...NO_CHANGES, table, schema: 'dropped', rows: old.rows, deleted: old.rows }]
}

/** Lists the tables that differ, and those that could not be compared. */
export function compareTables(db: Database): (TableChange | { table: string; reason: string })[] {
  const old = listTables(db, 'before')
  const now = listTables(db, 'after')
  const unknown: { table: string; reason: string }[] = []
  function attempt<Result>(table: string, read: () => Result[]): Result[] {
    try {
      return explaining(read)
    } catch (error) {
      unknown.push({ table, reason: messageOf(error) })
      return []
    }
  }
  const countRows = (table: string) => attempt(table, () => [[table, readTable(db, 'after', table).rows] as const])
  const created = new Map(now.filter((table) => !has(old, table)).flatMap(countRows))
  const changes = old.flatMap((table) =>
    attempt(table, () => (has(now, table) ? compareKept(db, table) : compareMissing(db, table, created)))
  )
  for (const [table, added] of created) changes.push({ ...NO_CHANGES, table, schema: 'created', rows: 0, added })
  return [...changes, ...unknown]
}
