/**
 * Compares the rows of one table in two versions of a database, which are attached as `before` and `after`.
 *
 * - A row is known by its table's primary key. A migration that rebuilds a table gives its rows new rowids, so without a
 *   key that both versions share, the rows are compared by content. One that has gone and one that has come then count as
 *   one changed row.
 * - A row has changed if one of its old values is no longer there. That includes a value in a dropped column. A new
 *   column alone changes no row.
 * - A row that is kept under another rowid is counted as renumbered: a full-text index finds its rows by rowid.
 * - A column is renamed if a new column holds exactly its values, by whatever statements they came there.
 * - Each query is a scan, a sort, or a scan with one lookup in the new key's index for each row. None leaves a choice to
 *   SQLite's planner, which compares all rows with all others once a key has another type or collation.
 * - SQLite does the work, so a table with a key need not fit into memory.
 */
import type { Database } from '@sqlite.org/sqlite-wasm'
import { fold, has, quote } from './sql-names.ts'

export const SIDES = ['before', 'after'] as const
export type Side = (typeof SIDES)[number]

export interface Counts {
  added: number
  changed: number
  deleted: number
}

export interface RowChanges extends Counts {
  /** The rows that have got another rowid. */
  renumbered: number
  /** The columns whose values have changed. A table without a key names none. */
  changedColumns: string[]
  addedColumns: string[]
  droppedColumns: string[]
  /** For each dropped column, the number of its values that were not null. */
  droppedValues: number[]
  renamedColumns: ColumnPair[]
}

type RowCounts = Pick<RowChanges, keyof Counts | 'renumbered' | 'changedColumns'>

/** The names of a column before and after. */
export interface ColumnPair {
  from: string
  to: string
}

export interface Table {
  /** Its name in SQL, with the side. */
  sql: string
  rows: number
  columns: string[]
  /** A name of the rowid that no column hides, or null for a table WITHOUT ROWID. */
  rowid: string | null
  key: { name: string; type: string; collation: string }[]
}

/** The plus sign keeps SQLite from converting 7 and '007' to one type, and the collation from ignoring case. */
const exactly = (column: string): string => `+${column} collate binary`
/** SQLite takes 1 and 1.0 for equal, although they divide differently. */
const differs = ({ from, to }: ColumnPair): string =>
  `(${exactly(`a.${quote(from)}`)} is not ${exactly(`b.${quote(to)}`)} or typeof(a.${quote(from)}) != typeof(b.${quote(to)}))`
/** For sorting, a float becomes a blob with its digits, and any blob gets a prefix. So it equals no integer. */
const typed = (column: string): string =>
  `case typeof(${column}) when 'real' then cast('r' || quote(${column}) as blob) when 'blob' then cast('b' || ${column} as blob)
   else +${column} end collate binary`
/** A chain of ORs would exceed SQLite's depth of expressions for a wide table. */
const anyOf = (tests: string[]): string =>
  `case when 0 then 0 ${tests.map((test) => `when ${test} then 1`).join(' ')} else 0 end`

export function readTable(db: Database, side: Side, name: string): Table {
  const sql = `${side}.${quote(name)}`
  const columns = db.selectValues('select name from pragma_table_info(?, ?) order by cid', [name, side]).map(String)
  const key = db.selectArrays(
    `select c.name, upper(c.type), coalesce((select x.coll from pragma_index_list(?1, ?2) i, pragma_index_xinfo(i.name, ?2) x
       where i.origin = 'pk' and x.key and x.name = c.name), 'BINARY')
     from pragma_table_info(?1, ?2) c where pk > 0 order by pk`,
    [name, side]
  )
  const hasRowid = db.selectValue('select not wr from pragma_table_list(?) where schema = ?', [name, side]) === 1
  const taken = db.selectValues('select name from pragma_table_xinfo(?, ?)', [name, side]).map(String)
  const rowid = hasRowid ? ['_rowid_', 'rowid', 'oid'].find((each) => !has(taken, each)) : null
  if (rowid === undefined) throw new Error('its columns hide its rowids')
  return {
    sql,
    rowid,
    rows: Number(db.selectValue(`select count(*) from ${sql}`)),
    columns,
    key: key.map(([name, type, collation]) => ({ name: `${name}`, type: `${type}`, collation: `${collation}` }))
  }
}

export class TablePair {
  private readonly db: Database
  private readonly old: Table
  private readonly now: Table
  readonly #shared: ColumnPair[]
  #dropped: string[]
  #added: string[]

  constructor(db: Database, old: Table, now: Table) {
    this.db = db
    this.old = old
    this.now = now
    this.#shared = old.columns.filter((name) => has(now.columns, name)).map((name) => ({ from: name, to: name }))
    this.#dropped = old.columns.filter((name) => !has(now.columns, name))
    this.#added = now.columns.filter((name) => !has(old.columns, name))
  }

  compare(): RowChanges {
    const { old, now } = this
    const isOfKey = ({ from, to }: ColumnPair) =>
      old.key.some(({ name }, at) => name === from && now.key[at]?.name === to)
    this.#findRenames((pair) => isOfKey(pair) && Math.min(...this.#surplus([pair])) === 0)
    const join = this.#joinByKey()
    if (join === null) this.#findRenamesByContent()
    else
      this.#findRenames(
        (pair) => !this.#exists(join, differs(pair)) && this.#exists(join, `a.${quote(pair.from)} is not null`)
      )
    const values = this.#dropped.map((name) => `count(${quote(name)})`)
    return {
      ...(join === null ? this.#byContent() : this.#byKey(join)),
      addedColumns: this.#added,
      droppedColumns: this.#dropped,
      droppedValues: values.length === 0 ? [] : this.#numbers(`select ${values.join()} from ${old.sql}`),
      renamedColumns: this.#shared.filter(({ from, to }) => from !== to)
    }
  }

  #numbers(sql: string): number[] {
    return (this.db.selectArray(sql) ?? []).map(Number)
  }

  #exists(source: string, test: string): boolean {
    return this.db.selectValue(`select 1 from ${source} where ${test} limit 1`) !== undefined
  }

  #findRenames(hasSameValues: (pair: ColumnPair) => boolean): void {
    for (const from of this.#dropped) {
      // A column without values loses none, so its place in the table may decide.
      const isEmpty = !this.#exists(this.old.sql, `${quote(from)} is not null`)
      const inPlace = this.now.columns[this.old.columns.indexOf(from)]
      const to = this.#added.find((to) =>
        isEmpty
          ? to === inPlace && !this.#exists(this.now.sql, `${quote(to)} is not null`)
          : hasSameValues({ from, to })
      )
      if (to === undefined) continue
      this.#shared.push({ from, to })
      this.#dropped = this.#dropped.filter((name) => name !== from)
      this.#added = this.#added.filter((name) => name !== to)
    }
  }

  /** A summary of each column spares the sort of most pairs. */
  #findRenamesByContent(): void {
    if (this.#dropped.length === 0 || this.#added.length === 0) return
    const summarize = ({ sql }: Table, names: string[]) =>
      new Map(
        names.map((name) => {
          const value = exactly(quote(name))
          const parts = `count(${value}), total(length(${value})), quote(min(${value})), quote(max(${value}))`
          return [name, this.db.selectArray(`select ${parts} from ${sql}`)?.join()]
        })
      )
    const old = summarize(this.old, this.#dropped)
    const now = summarize(this.now, this.#added)
    this.#findRenames((pair) => old.get(pair.from) === now.get(pair.to) && this.#surplus([pair])[0] === 0)
  }

  /** Pairs each old row `a` with its new row `b`. Returns null unless both versions have the same key. */
  #joinByKey(): string | null {
    const { old, now } = this
    if (old.key.length === 0 || old.key.length !== now.key.length) return null
    const tests: string[] = []
    for (const { name, collation } of now.key) {
      const from = this.#shared.find(({ to }) => fold(to) === fold(name))?.from
      if (from === undefined || !old.key.some((each) => each.name === from)) return null
      // SQLite lets most primary keys be null, and such rows cannot be told apart.
      if (this.#exists(old.sql, `${quote(from)} is null`) || this.#exists(now.sql, `${quote(name)} is null`))
        return null
      // The old value takes the type and the collation of the new index, so that the index can find it.
      tests.push(`b.${quote(name)} = +a.${quote(from)} collate ${quote(collation)}`)
    }
    return `${old.sql} a cross join ${now.sql} b on ${tests.join(' and ')}`
  }

  get #changeTests(): string[] {
    return [...this.#shared.map(differs), ...this.#dropped.map((name) => `a.${quote(name)} is not null`)]
  }

  /** Null unless both versions have rowids. Otherwise their definitions differ, or neither has any. */
  get #rowids(): ColumnPair | null {
    const [from, to] = [this.old.rowid, this.now.rowid]
    return from === null || to === null ? null : { from, to }
  }

  #byKey(join: string): RowCounts {
    const { old, now } = this
    const isChanged = anyOf(this.#changeTests)
    const ofColumns = this.#numbers(`select ${this.#shared.map((pair) => `max(${differs(pair)})`).join()} from ${join}`)
    // Under another type or collation, several old keys may be one new key. All but one of those rows are then deleted.
    const mayMerge = JSON.stringify(old.key) !== JSON.stringify(now.key)
    const pairs = mayMerge
      ? `select min(${isChanged}) as changed from ${join} group by ${now.key.map(({ name }) => exactly(`b.${quote(name)}`)).join()}`
      : `select ${isChanged} as changed from ${join}`
    const [kept = 0, changed = 0] = this.#numbers(`select count(*), total(changed) from (${pairs})`)
    const changedColumns = this.#shared.filter((_, index) => changed > 0 && ofColumns[index]).map(({ from }) => from)
    const [renumbered = 0] = this.#rowids ? this.#numbers(`select total(${differs(this.#rowids)}) from ${join}`) : []
    return { added: now.rows - kept, changed, deleted: old.rows - kept, renumbered, changedColumns }
  }

  #byContent(): RowCounts {
    if (this.#isUntouched()) return { added: 0, changed: 0, deleted: 0, renumbered: 0, changedColumns: [] }
    const [gone, come] = this.#surplus(this.#shared, this.#dropped)
    const [displaced = gone] = this.#rowids ? this.#surplus([...this.#shared, this.#rowids], this.#dropped) : []
    const changed = Math.min(gone, come)
    return { added: come - changed, changed, deleted: gone - changed, renumbered: displaced - gone, changedColumns: [] }
  }

  /** Whether both versions have the same rows under the same rowids, which is found without memory. */
  #isUntouched(): boolean {
    const { old, now } = this
    if (old.rows !== now.rows || this.#rowids === null) return false
    const join = `${old.sql} a left join ${now.sql} b on b.${now.rowid} = a.${old.rowid}`
    return !this.#exists(join, anyOf([`b.${now.rowid} is null`, ...this.#changeTests]))
  }

  /** Counts the rows that only the old version has, and only the new one, if rows consist of these columns. */
  #surplus(columns: ColumnPair[], dropped: string[] = []): [gone: number, come: number] {
    const select = (side: keyof ColumnPair) => columns.map((pair, index) => `${typed(quote(pair[side]))} as c${index}`)
    const lost = anyOf(dropped.map((name) => `${quote(name)} is not null`))
    const groups = ['lost', ...columns.map((_, index) => `c${index}`)].join()
    const [gone = 0, come = 0] = this.#numbers(
      `select total(max(surplus, 0)), total(max(-surplus, 0)) from (select sum(n) as surplus from (
         select ${['1 as n', `${lost} as lost`, ...select('from')].join()} from ${this.old.sql} union all
         select ${['-1', '0', ...select('to')].join()} from ${this.now.sql}) group by ${groups})`
    )
    return [gone, come]
  }
}
