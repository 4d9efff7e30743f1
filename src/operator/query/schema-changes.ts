/**
 * Compares all that defines the databases `before` and `after`: each entry of `sqlite_schema`, the order of triggers and
 * indexes, the counters of AUTOINCREMENT, and the settings that the file stores.
 *
 * Nothing here knows what a definition means. Two are equal if their tokens are, apart from the renamings that the
 * comparison of rows has found and reported. Any others are shown as they are written.
 */
import type { Database } from '@sqlite.org/sqlite-wasm'
import { fold, has } from './sql-names.ts'
import { splitClauses, type Token, textOf, tokenize } from './sql-tokens.ts'
import type { TableChange } from './table-changes.ts'
import { type Counts, SIDES } from './table-pair.ts'

/** One of the counts is 1. */
export interface SchemaChange extends Counts {
  /** Such as "index one_name of person". */
  name: string
  /** The text or value before and after, or the parts of it that differ. */
  was?: string
  is?: string
  /** Set if the old program would work as before. */
  isHarmless?: true
}

interface Definition {
  type: string
  name: string
  table: string
  sql: string
}

/** All other fields of a database's header are counters, or follow from the content. */
const SETTINGS = ['user_version', 'application_id', 'page_size', 'auto_vacuum', 'default_cache_size']

function differ(name: string, was: string | undefined, is: string | undefined): SchemaChange {
  const kind = was === undefined ? 'added' : is === undefined ? 'deleted' : 'changed'
  return { name, added: 0, changed: 0, deleted: 0, [kind]: 1, ...(was && { was }), ...(is && { is }) }
}

const nameOf = ({ type, name, table }: Definition): string =>
  type === 'table' ? `definition of ${name}` : type === 'index' ? `index ${name} of ${table}` : `${type} ${name}`

class SchemaPair {
  private readonly db: Database
  readonly #old: Definition[]
  readonly #now: Definition[]
  readonly #changes: Map<string, TableChange>
  /** The names of all tables and columns, folded. */
  readonly #names = new Set<string>()

  constructor(db: Database, tables: TableChange[]) {
    this.db = db
    this.#changes = new Map(tables.map((change) => [fold(change.table), change]))
    this.#old = this.#read('before')
    this.#now = this.#read('after')
  }

  /** An index without text belongs to a constraint in its table's text. */
  #read(side: string): Definition[] {
    const rows = this.db.selectArrays(
      `select type, name, tbl_name, sql from ${side}.sqlite_schema where sql is not null and name not glob 'sqlite_*' order by rowid`
    )
    return rows.map((row) => {
      const [type = '', name = '', table = '', sql = ''] = row.map(String)
      this.#names.add(fold(name))
      if (type === 'table')
        for (const [first] of splitClauses(tokenize(sql, () => true))) this.#names.add(first?.word ?? '')
      return { type, name, table, sql }
    })
  }

  #newNameOf(table: string): string {
    return this.#changes.get(fold(table))?.renamedTo ?? table
  }

  #tokenize({ sql }: Definition): Token[] {
    return tokenize(sql, (name) => this.#names.has(name))
  }

  /** Returns the test of equality for parts of a definition. Only the renamings in tables that it names count. */
  #equalityFor(definition: Definition): (old: Token[], now: Token[]) => boolean {
    const renames = new Set<string>()
    for (const { word } of this.#tokenize(definition)) {
      const change = this.#changes.get(word)
      if (change?.renamedTo !== undefined) renames.add(fold(`${word}\0${change.renamedTo}`))
      for (const { from, to } of change?.renamedColumns ?? []) renames.add(fold(`${from}\0${to}`))
    }
    return (old, now) =>
      old.length === now.length &&
      old.every(({ word }, at) => word === now[at]?.word || renames.has(`${word}\0${now[at]?.word}`))
  }

  *compare(): Generator<SchemaChange> {
    const keyOf = (type: string, name: string) => `${type} ${fold(name)}`
    const unpaired = new Map(this.#now.map((each) => [keyOf(each.type, each.name), each]))
    const kept: [old: Definition, now: Definition][] = []
    for (const old of this.#old) {
      const key = keyOf(old.type, old.type === 'table' ? this.#newNameOf(old.name) : old.name)
      const now = unpaired.get(key)
      unpaired.delete(key)
      if (now !== undefined) {
        kept.push([old, now])
        yield* this.#compareDefinitions(old, now)
      } else if (!this.#isExplained(old, 'before')) yield differ(nameOf(old), old.sql, undefined)
    }
    for (const now of unpaired.values())
      if (!this.#isExplained(now, 'after')) yield differ(nameOf(now), undefined, now.sql)
    yield* this.#compareOrder(kept)
    yield* this.#compareCounters()
  }

  /** Whether it has gone or come with a table that is reported as dropped or created. */
  #isExplained({ type, table }: Definition, side: string): boolean {
    const schema = this.#changes.get(fold(table))?.schema ?? 'kept'
    // A view may take the name of a table that has gone, or give way to one.
    if (schema !== 'kept') return type !== 'view' && (type !== 'trigger' || side === 'before')
    const isShadow = "select 1 from pragma_table_list(?) where schema = ? and type = 'shadow'"
    return type === 'table' && this.db.selectValue(isShadow, [table, side]) !== undefined
  }

  *#compareDefinitions(old: Definition, now: Definition): Generator<SchemaChange> {
    if (old.sql === now.sql) return
    const isSame = this.#equalityFor(old)
    const [was, is] = [this.#tokenize(old), this.#tokenize(now)]
    const isVirtual = [was, is].some((tokens) => tokens[1]?.word === 'virtual')
    if (old.type === 'table' && !isVirtual) return yield* this.#compareClauses(old, now, isSame)
    // The layout of a view gives its columns their names, and a virtual table's module reads the text in its own way.
    const layoutOf = (sql: string, tokens: Token[]) =>
      sql.slice(tokens.find(({ word }) => word === (isVirtual ? 'using' : 'as'))?.at)
    const isRenamed = was.some(({ word }, at) => word !== is[at]?.word)
    const hasOtherLayout = (old.type === 'view' || isVirtual) && layoutOf(old.sql, was) !== layoutOf(now.sql, is)
    if (!isSame(was, is) || (hasOtherLayout && !isRenamed)) yield differ(nameOf(old), old.sql, now.sql)
  }

  /** Shows the columns, constraints and options that only one version has. A new column is shown with its table's rows. */
  *#compareClauses(old: Definition, now: Definition, isSame: (old: Token[], now: Token[]) => boolean) {
    const change = this.#changes.get(fold(old.name))
    const [was, is] = [splitClauses(this.#tokenize(old)), splitClauses(this.#tokenize(now))]
    const come = new Set(is)
    const places: number[] = []
    const gone = was.filter((clause) => {
      const kept = [...come].find((other) => isSame(clause, other))
      if (kept === undefined) return !has(change?.droppedColumns ?? [], clause[0]?.word ?? '')
      come.delete(kept)
      places.push(is.indexOf(kept))
      return false
    })
    const show = (sql: string, clauses: Token[][]) => clauses.map((each) => textOf(sql, each)).join(', ') || undefined
    // A new column that has only a name and a type says no more than the table's own line.
    const added = [...come].filter((each) => each.length > 2 || !has(change?.addedColumns ?? [], each[0]?.word ?? ''))
    if (gone.length + added.length > 0) yield differ(nameOf(old), show(old.sql, gone), show(now.sql, added))
    const [before = [], after = []] = [old, now].map(({ name }, side) =>
      this.db
        .selectValues('select name from pragma_table_xinfo(?, ?) order by cid', [name, SIDES[side] as string])
        .map(String)
    )
    const expected = before
      .filter((name) => !has(change?.droppedColumns ?? [], name))
      .map((name) => change?.renamedColumns.find(({ from }) => from === name)?.to ?? name)
    if (expected.some((name, at) => name !== after[at]))
      yield differ(`columns of ${old.name}`, before.join(', '), after.join(', '))
    else if (places.some((place, at) => place < (places[at - 1] ?? 0)))
      yield differ(`order of the constraints of ${old.name}`, show(old.sql, was), show(now.sql, is))
  }

  /** Their order decides which trigger runs first, and which of two equal indexes a query takes. */
  *#compareOrder(kept: [old: Definition, now: Definition][]): Generator<SchemaChange> {
    const groups = new Map<string, typeof kept>()
    for (const pair of kept) {
      const { type, table } = pair[0]
      const name = `order of the ${type === 'index' ? 'indexes' : 'triggers'} of ${table}`
      if (type === 'index' || type === 'trigger') groups.getOrInsert(name, []).push(pair)
    }
    for (const [name, pairs] of groups) {
      const sorted = [...pairs].sort((a, b) => this.#now.indexOf(a[1]) - this.#now.indexOf(b[1]))
      const [was, is] = [pairs, sorted].map((list) => list.map(([old]) => old.name).join(', '))
      if (was !== is) yield { ...differ(name, was, is), ...(pairs[0]?.[0].type === 'index' && { isHarmless: true }) }
    }
  }

  *#compareCounters(): Generator<SchemaChange> {
    const [old, now] = SIDES.map((side) => {
      const exists = this.db.selectValue(`select 1 from ${side}.sqlite_schema where name = 'sqlite_sequence'`)
      const sql = `select name, group_concat(quote(seq)) from ${side}.sqlite_sequence group by name`
      return new Map((exists ? this.db.selectArrays(sql) : []).map(([name, seq]) => [String(name), String(seq)]))
    }) as [Map<string, string>, Map<string, string>]
    const renamed = new Set([...old.keys()].map((table) => this.#newNameOf(table)))
    for (const table of [...old.keys(), ...[...now.keys()].filter((name) => !renamed.has(name))]) {
      const [was = '0', is = '0'] = [old.get(table), now.get(this.#newNameOf(table))]
      if (was === is || (this.#changes.get(fold(table))?.schema ?? 'kept') !== 'kept') continue
      const change = differ(`autoincrement counter of ${table}`, was, is)
      yield Number(is) > Number(was) ? { ...change, isHarmless: true } : change
    }
  }
}

/** Leaves out what `tables` reports: tables and columns that are created, dropped or renamed. */
export function compareSchemas(db: Database, tables: TableChange[]): SchemaChange[] {
  return [...new SchemaPair(db, tables).compare()]
}

/** Both sides must be files, because a database in memory has other defaults. */
export function compareSettings(db: Database): SchemaChange[] {
  return [...SETTINGS, 'journal_mode'].flatMap((setting) => {
    const [was, is] = SIDES.map((side) => String(db.selectValue(`pragma ${side}.${setting}`)))
    return was === is ? [] : { ...differ(`pragma ${setting}`, was, is), isHarmless: true }
  })
}
