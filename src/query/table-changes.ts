/**
 * Counts the rows that differ between two versions of a database, which are attached as `before` and `after`.
 *
 * - A row is known by its table's primary key. A migration that rebuilds a table gives its rows new rowids, so without a
 *   key that both versions share, the rows are compared by content. One that has gone and one that has come then count as
 *   one changed row.
 * - A row has changed if one of its old values is no longer there. That includes a value in a dropped column. A new
 *   column alone changes no row.
 * - SQLite does the work, so a table with a key need not fit into memory.
 */
import type { Database } from '@sqlite.org/sqlite-wasm'
import { messageOf } from '../base/thrown.js'
import { explaining } from './sql.js'

export interface Counts {
  added: number
  changed: number
  deleted: number
}

export interface TableChange extends Counts {
  table: string
  /** The number of rows before. */
  rows: number
  schema: 'created' | 'dropped' | 'kept'
  /** The columns whose values have changed. A table without a key names none. */
  changedColumns: string[]
  addedColumns: string[]
  droppedColumns: string[]
}

interface Shape {
  columns: string[]
  key: string[]
}

const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`
/** SQLite ignores the case of names in ASCII. */
const fold = (name: string): string => name.replace(/[A-Z]/g, (letter) => letter.toLowerCase())
const has = (names: string[], name: string): boolean => names.some((each) => fold(each) === fold(name))
/** The plus sign keeps SQLite from converting 7 and '007' to one type, and the collation from ignoring case. */
const exactly = (column: string): string => `+${column} collate binary`

/** A shadow table holds the index of a virtual table, and no data of its own. */
function listTables(db: Database, side: string): string[] {
  const sql = `select name from pragma_table_list
    where schema = ? and type in ('table', 'virtual') and name not glob 'sqlite_*' order by name`
  return db.selectValues(sql, [side]).map(String)
}

function readShape(db: Database, side: string, table: string): Shape {
  const names = (rest: string) => db.selectValues(`select name from pragma_table_info(?, ?) ${rest}`, [table, side])
  return { columns: names('order by cid').map(String), key: names('where pk > 0 order by pk').map(String) }
}

class TablePair {
  readonly #before: string
  readonly #after: string
  readonly shared: string[]
  readonly dropped: string[]

  constructor(
    private readonly db: Database,
    table: string,
    old: Shape,
    now: Shape
  ) {
    this.#before = `before.${quote(table)}`
    this.#after = `after.${quote(table)}`
    this.shared = old.columns.filter((name) => has(now.columns, name))
    this.dropped = old.columns.filter((name) => !has(now.columns, name))
  }

  #numbers(sql: string): number[] {
    return (this.db.selectArray(sql) ?? []).map(Number)
  }

  /** SQLite lets most primary keys be null, and such rows cannot be told apart. */
  identifies(key: string[]): boolean {
    const isNull = key.map((name) => `${quote(name)} is null`).join(' or ')
    return [this.#before, this.#after].every(
      (table) => this.db.selectValue(`select 1 from ${table} where ${isNull} limit 1`) === undefined
    )
  }

  byKey(key: string[]): Counts & { changedColumns: string[] } {
    const same = key.map((name) => `b.${quote(name)} = a.${quote(name)}`).join(' and ')
    const tests = [
      ...this.shared.map((name) => `${exactly(`a.${quote(name)}`)} is not ${exactly(`b.${quote(name)}`)}`),
      ...this.dropped.map((name) => `a.${quote(name)} is not null`)
    ]
    // A chain of ORs would exceed SQLite's depth of expressions for a wide table.
    const [changed = 0, ...ofColumns] = this.#numbers(
      `select count(*), ${tests.map((test) => `max(${test})`).join()} from ${this.#before} a
       join ${this.#after} b on ${same} where case ${tests.map((test) => `when ${test} then 1`).join(' ')} end`
    )
    const [deleted = 0, added = 0] = this.#numbers(
      `select (select count(*) from ${this.#before} a where not exists (select 1 from ${this.#after} b where ${same})),
              (select count(*) from ${this.#after} b where not exists (select 1 from ${this.#before} a where ${same}))`
    )
    return { added, changed, deleted, changedColumns: this.shared.filter((_, index) => ofColumns[index]) }
  }

  /** Whether both versions have the same rows under the same rowids, which is found without memory. */
  isUntouched(): boolean {
    try {
      const { added, changed, deleted } = this.byKey(['_rowid_'])
      return added + changed + deleted === 0
    } catch {
      // One of them is a table WITHOUT ROWID.
      return false
    }
  }

  byContent(): Counts {
    const shared = this.shared.map((name, index) => `${exactly(quote(name))} as c${index}`)
    const lost = this.dropped.map((name) => `${quote(name)} is not null`).join(' or ') || '0'
    const groups = ['lost', ...shared.map((_, index) => `c${index}`)].join()
    const [gone = 0, come = 0] = this.#numbers(
      `select total(max(surplus, 0)), total(max(-surplus, 0)) from (select sum(n) as surplus from (
         select ${['1 as n', `${lost} as lost`, ...shared].join()} from ${this.#before} union all
         select ${['-1', '0', ...shared].join()} from ${this.#after}) group by ${groups})`
    )
    const changed = Math.min(gone, come)
    return { added: come - changed, changed, deleted: gone - changed }
  }
}

function compareTable(db: Database, table: string): TableChange {
  const old = readShape(db, 'before', table)
  const now = readShape(db, 'after', table)
  const count = (side: string) => Number(db.selectValue(`select count(*) from ${side}.${quote(table)}`))
  const none = { table, added: 0, changed: 0, deleted: 0, changedColumns: [], addedColumns: [], droppedColumns: [] }
  if (old.columns.length === 0) return { ...none, schema: 'created', rows: 0, added: count('after') }
  const rows = count('before')
  if (now.columns.length === 0) return { ...none, schema: 'dropped', rows, deleted: rows }
  const pair = new TablePair(db, table, old, now)
  const hasKey = old.key.length > 0 && fold(old.key.join()) === fold(now.key.join()) && pair.identifies(old.key)
  const counts = hasKey ? pair.byKey(old.key) : pair.isUntouched() ? {} : pair.byContent()
  const addedColumns = now.columns.filter((name) => !has(old.columns, name))
  return { ...none, schema: 'kept', rows, ...counts, addedColumns, droppedColumns: pair.dropped }
}

/** Lists the tables that differ, and those that could not be compared. */
export function compareTables(db: Database): (TableChange | { table: string; reason: string })[] {
  const old = listTables(db, 'before')
  return [...old, ...listTables(db, 'after').filter((name) => !has(old, name))].flatMap((table) => {
    try {
      const change = explaining(() => compareTable(db, table))
      const { added, changed, deleted, addedColumns, droppedColumns, schema } = change
      const isSame = schema === 'kept' && added + changed + deleted + addedColumns.length + droppedColumns.length === 0
      return isSame ? [] : change
    } catch (error) {
      return { table, reason: messageOf(error) }
    }
  })
}
