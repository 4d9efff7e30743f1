/** Lists the tables that differ between two versions of a database, which are attached as `before` and `after`. */
import type { Database } from '@sqlite.org/sqlite-wasm'
import { messageOf } from '../../base/util/thrown.ts'
import { explaining } from './sql.ts'
import { fold, has } from './sql-names.ts'
import { type RowChanges, readTable, TablePair } from './table-pair.ts'

export interface TableChange extends RowChanges {
  table: string
  /** The number of rows before. */
  rows: number
  schema: 'created' | 'dropped' | 'kept'
  /** The new table that holds exactly the rows of this one. */
  renamedTo?: string
  /** Set if SQLite fills the table itself, with statistics or with the index of a virtual table. */
  isInternal?: true
}

const NO_CHANGES: RowChanges = {
  added: 0,
  changed: 0,
  deleted: 0,
  renumbered: 0,
  changedColumns: [],
  addedColumns: [],
  droppedColumns: [],
  droppedValues: [],
  renamedColumns: []
}

/** The schema and the counters of AUTOINCREMENT are compared in schema-changes.ts. */
function listTables(db: Database, side: string, isInternal: boolean): string[] {
  const sql = `select name from pragma_table_list where schema = ? and type != 'view'
    and name not in ('sqlite_schema', 'sqlite_sequence') and (type = 'shadow' or name glob 'sqlite_*') = ? order by name`
  return db.selectValues(sql, [side, Number(isInternal)]).map(String)
}

function compareKept(db: Database, table: string): TableChange[] {
  const old = readTable(db, 'before', table)
  const changes = new TablePair(db, old, readTable(db, 'after', table)).compare()
  const { added, changed, deleted, renumbered, addedColumns, droppedColumns, renamedColumns } = changes
  const isSame =
    added + changed + deleted + renumbered + addedColumns.length + droppedColumns.length + renamedColumns.length === 0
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

type Outcome = TableChange | { table: string; reason: string }

/** Lists the tables that differ, and those that could not be compared. */
export function compareTables(db: Database): Outcome[] {
  const own = compareKind(db, false)
  // A virtual table's shadow tables, whose names begin with its own, come and go with it.
  const whole = own.flatMap((each) => ('schema' in each && each.schema !== 'kept' ? fold(each.table) : []))
  const internal = compareKind(db, true).filter(
    (each) => !('schema' in each) || each.schema === 'kept' || !whole.includes(fold(each.table).replace(/_[^_]*$/, ''))
  )
  return [...own, ...internal.map((each) => ({ ...each, isInternal: true as const }))]
}

function compareKind(db: Database, isInternal: boolean): Outcome[] {
  const old = listTables(db, 'before', isInternal)
  const now = listTables(db, 'after', isInternal)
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
