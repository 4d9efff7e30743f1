/**
 * Lists the indexes, constraints, defaults, triggers and views that the database `before` has, and `after` lacks. A
 * migration that rebuilds a table loses these silently, unless it repeats each of them.
 *
 * Each such part is reduced to the tokens of its definition. It is kept if the new version has a part with the same
 * tokens, apart from renamed tables and columns. So an index may change its name, or become a constraint of the table.
 */
import type { Database } from '@sqlite.org/sqlite-wasm'
import { fold } from './sql-names.js'
import type { TableChange } from './table-changes.js'
import type { Counts } from './table-pair.js'

/** Either `changed` or `deleted` is 1. */
export interface SchemaChange extends Counts {
  /** Such as "unique index one_name of person". */
  name: string
}

interface Part {
  name: string
  table: string
  tokens: string[]
  /** Set if the part says nothing without this column. */
  column?: string
}

const TOKEN =
  /--[^\n]*|\/\*.*?(?:\*\/|$)|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|[\w$\u0080-\uffff]+|[<>=!|]+|\S/gs

/** Drops comments, and the quotes and case of names. */
function tokenize(sql: string): string[] {
  return (sql.match(TOKEN) ?? []).flatMap((token) => {
    if (/^(--|\/\*)/.test(token)) return []
    if (token.startsWith("'")) return token
    return fold(/^["`[]/.test(token) ? token.slice(1, -1).replaceAll('""', '"') : token)
  })
}

/** Returns the tokens within the parenthesis that opens at `start`. */
function enclosed(tokens: string[], start: number): string[] {
  let end = start + 1
  for (let depth = 1; depth > 0 && end < tokens.length; end++)
    depth += Number(tokens[end] === '(') - Number(tokens[end] === ')')
  return tokens.slice(start + 1, end - 1)
}

class Schema {
  constructor(
    private readonly db: Database,
    private readonly side: string
  ) {}

  /** Virtual tables and their shadow tables have no parts that a migration writes. */
  *parts(): Generator<Part> {
    const objects = this.db.selectArrays(
      `select type, name, tbl_name, sql from ${this.side}.sqlite_schema where type in ('trigger', 'view') or type = 'table'
       and name in (select name from pragma_table_list where schema = ? and type = 'table' and name not glob 'sqlite_*')`,
      [this.side]
    )
    for (const [type, name = '', table = '', sql = ''] of objects.map((row) => row.map(String))) {
      if (type !== 'table') yield { name: `${type} ${name}`, table, tokens: tokenize(sql) }
      else
        for (const part of [...this.#indexes(table), ...this.#constraints(table, tokenize(sql))])
          yield { ...part, table, name: `${part.name} of ${table}` }
    }
  }

  /** `?1` is the name, and `?2` the side. Null becomes the empty text. */
  #select(sql: string, name: string): string[][] {
    return this.db.selectArrays(sql, [name, this.side]).map((row) => row.map((cell) => String(cell ?? '')))
  }

  *#indexes(table: string): Generator<Omit<Part, 'table'>> {
    const indexes = this.#select(
      `select i.name, origin, iif("unique", 'unique index', 'index'), partial, sql
       from pragma_index_list(?1, ?2) i left join ${this.side}.sqlite_schema s on s.name = i.name and s.type = 'index'`,
      table
    )
    for (const [index = '', origin, kind = '', partial, sql = ''] of indexes) {
      const columns = this.#select('select name, coll from pragma_index_xinfo(?1, ?2) where key order by seqno', index)
      const names = columns.map(([name]) => name)
      const text = tokenize(sql)
      // Only its text tells an index's expressions and condition.
      const tokens = partial === '1' || names.includes('') ? text.slice(text.indexOf('(')) : columns.flat().map(fold)
      const name =
        origin === 'c' ? `${kind} ${index}` : `${origin === 'pk' ? 'primary key' : 'unique'} (${names.join(', ')})`
      yield { name, tokens: [kind, ...tokens] }
    }
    // An INTEGER PRIMARY KEY has no index.
    if (indexes.some(([, origin]) => origin === 'pk')) return
    for (const [key = ''] of this.#select('select name from pragma_table_info(?1, ?2) where pk', table))
      yield { name: `primary key (${key})`, tokens: ['unique index', fold(key), 'binary'] }
  }

  *#constraints(table: string, text: string[]): Generator<Omit<Part, 'table'>> {
    const columns = this.#select('select name, "notnull", dflt_value, hidden from pragma_table_xinfo(?1, ?2)', table)
    for (const [column = '', notNull, value, hidden] of columns) {
      const partOf = (kind: string, ...more: string[]) => ({
        name: `${kind} (${column})`,
        column,
        tokens: [kind, fold(column), ...more]
      })
      if (notNull === '1') yield partOf('not null')
      if (value) yield partOf('default', ...tokenize(value))
      if (hidden !== '0') yield partOf('generated column')
    }
    const references = this.#select(
      `select "from", "table", coalesce("to", (select name from pragma_table_info(f."table", ?2) where pk = f.seq + 1)),
       on_update, on_delete from pragma_foreign_key_list(?1, ?2) f`,
      table
    )
    for (const [column = '', ...rest] of references)
      yield { name: `foreign key (${column})`, column, tokens: ['foreign key', column, ...rest].map(fold) }
    for (const [at, token] of text.entries()) {
      if (token === 'autoincrement' || (token === 'strict' && at > text.lastIndexOf(')')))
        yield { name: token, tokens: [token] }
      if (token !== 'check' || text[at + 1] !== '(') continue
      const condition = enclosed(text, at + 1)
      yield { name: `check (${condition.join(' ')})`, tokens: [token, ...condition] }
    }
  }
}

/** Leaves out what belongs to a table or column that `tables` reports as dropped. */
export function compareSchemas(db: Database, tables: TableChange[]): SchemaChange[] {
  const changeOf = new Map(tables.map((change) => [fold(change.table), change]))
  const pairOf = (from: string, to = ''): string => fold(`${from}\0${to}`)
  const renames = new Set(
    tables.flatMap(({ table, renamedTo = table, renamedColumns }) => [
      pairOf(table, renamedTo),
      ...renamedColumns.map(({ from, to }) => pairOf(from, to))
    ])
  )
  const isSame = (old: string[], now: string[]): boolean =>
    old.length === now.length && old.every((token, at) => token === now[at] || renames.has(pairOf(token, now[at])))
  const partsOf = new Map<string, Part[]>()
  for (const part of new Schema(db, 'after').parts())
    partsOf.set(fold(part.table), [...(partsOf.get(fold(part.table)) ?? []), part])

  return [...new Schema(db, 'before').parts()].flatMap(({ name, table, tokens, column }) => {
    const change = changeOf.get(fold(table))
    if (change?.schema === 'dropped' || change?.droppedColumns.some((each) => each === column)) return []
    const candidates = partsOf.get(fold(change?.renamedTo ?? table)) ?? []
    if (candidates.some((part) => isSame(tokens, part.tokens))) return []
    const isChanged = candidates.some((part) => fold(part.name) === fold(name))
    return { name, added: 0, changed: Number(isChanged), deleted: Number(!isChanged) }
  })
}
