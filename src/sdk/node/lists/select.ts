// Reads one page of a live list from SQLite. Any user can send a page request, so field names must be plain words, and
// all values are bound as parameters. The client applies the same filter and order to announced rows, and knows nothing
// of a column's collation or type affinity. So neither may change the result.
import { type Ledger, Refusal } from '../api.ts'
import { BOUNDS, isRecord, parseSortKey, parseWhere, type SortKey, type Test, withTieBreak } from './filter.ts'
import { fold, SQL_FOLD } from './fold.ts'

/** The page of a live list that a client asks for. */
export interface Page {
  /** Up to 8 fields to sort by. The default is `['-id']`. */
  sort: string[]
  /** A filter on up to 16 fields. `in` takes up to 1,000 values, `contains` as many characters, and `words` 32 words. */
  where: Record<string, unknown>
  /** The sort fields of the row before this page. */
  after?: Record<string, unknown> | undefined
  /** The number of rows: 100 by default, and at most 500. */
  limit: number
}

type Sql = [text: string, ...values: unknown[]]

/** These keep a statement below SQLite's 32,766 parameters. */
const MOST = { sortKeys: 8, fields: 16, values: 1000, characters: 1000, words: 32, rows: 500 }
const FIELD = /^[\w\u00c0-\ud7ff]{1,64}$/
/** Matches at least all text that SQLite would convert when it is compared with a numeric column. */
const NUMERIC = /^\s*[+-]?[\d.]+(e[+-]?\d+)?\s*(\0|$)/i

function demand(isMet: boolean, rule: string): asserts isMet {
  if (!isMet) throw new Refusal(rule)
}

function isValue(value: unknown): boolean {
  if (typeof value === 'string') return !/\p{Surrogate}/u.test(value)
  if (typeof value === 'bigint') return value === BigInt.asIntN(64, value)
  return value === null || typeof value === 'boolean' || Number.isFinite(value)
}

function valuesOf(test: Test): unknown[] {
  if (test.kind === 'in') {
    demand(test.values.length <= MOST.values, `where: in takes at most ${MOST.values} values`)
    return test.values
  }
  if (test.kind !== 'contains') {
    demand(test.value !== null, `where: ${test.kind} takes text or a finite number; leave it out with undefined`)
    return [test.value]
  }
  demand(test.text.length <= MOST.characters, `a search can have at most ${MOST.characters} characters`)
  return [test.text]
}

/** Returns a user's page request with its defaults, or throws a `Refusal` that says what is wrong with it. */
export function checkPage(given: unknown): Page {
  demand(isRecord(given), 'a page request must be an object')
  const { sort = ['-id'], where = {}, after, limit = 100 } = given
  const isSort = Array.isArray(sort) && sort.every((key) => typeof key === 'string')
  demand(isSort && sort.length > 0 && sort.length <= MOST.sortKeys, `sort: name 1 to ${MOST.sortKeys} fields`)
  demand(isRecord(where) && (after === undefined || isRecord(after)), 'where and after must be objects')
  const isLimit = typeof limit === 'number' && Number.isInteger(limit)
  demand(isLimit && limit > 0 && limit <= MOST.rows, `limit: give a whole number from 1 to ${MOST.rows}`)
  const filtered = Object.keys(where).flatMap((key) => key.split('|'))
  demand(filtered.length <= MOST.fields, `where: name at most ${MOST.fields} fields`)
  const fields = [...filtered, ...sort.map((key) => parseSortKey(key).field), ...Object.keys(after ?? {})]
  demand(
    fields.every((field) => FIELD.test(field)),
    "a field's name must be 1 to 64 letters, digits or underscores"
  )
  const clauses = parseWhere(where, Refusal)
  demand(clauses.filter(({ isWord }) => isWord).length <= MOST.words, `a search can have at most ${MOST.words} words`)
  const values = clauses.flatMap(({ tests }) => tests.flatMap(valuesOf))
  demand([...values, ...Object.values(after ?? {})].every(isValue), 'a value must be text, a number, a boolean or null')
  return { sort, where, ...(after && { after }), limit }
}

function joinSql(parts: Sql[], operator: 'AND' | 'OR'): Sql {
  const text = parts.map(([part]) => part).join(` ${operator} `) || (operator === 'AND' ? '1' : '0')
  return [`(${text})`, ...parts.flatMap(([, ...values]) => values)]
}

/** SQLite folds ASCII itself, which saves most calls into JavaScript. */
function columnOf(field: string, isFolded = false): string {
  const [name, bytes] = [`[${field}]`, `CAST([${field}] AS BLOB)`]
  const folded = `CASE WHEN typeof(${name}) <> 'text' THEN ${name}
    WHEN length(${name}) = length(${bytes}) THEN lower(${name}) ELSE ${SQL_FOLD}(${bytes}) END`
  return `${isFolded ? folded : name} COLLATE BINARY`
}

function sqlOf(field: string, test: Test): Sql {
  const column = columnOf(field)
  const hasTypeOf = (value: unknown) =>
    `typeof([${field}]) ${typeof value === 'string' ? "= 'text'" : "IN ('integer', 'real')"}`
  if (test.kind === 'contains') return [`${hasTypeOf('')} AND instr(${columnOf(field, true)}, ?) > 0`, test.text]
  if (test.kind !== 'in') {
    // A DATE column would turn the bound '2027' into a number. The plus prevents that, but also the use of an index.
    const plus = typeof test.value === 'string' && NUMERIC.test(test.value) ? '+' : ''
    return [`${plus}${column} ${BOUNDS[test.kind]} ? AND ${hasTypeOf(test.value)}`, test.value]
  }
  const texts = test.values.filter((value) => typeof value === 'string')
  const numbers = test.values.filter((value) => typeof value !== 'string' && value !== null)
  const choices = [texts, numbers]
    .filter(({ length }) => length > 0)
    .map((values): Sql => [`${column} IN (${values.map(() => '?')}) AND ${hasTypeOf(values[0])}`, ...values])
  if (test.values.includes(null)) choices.push([`[${field}] IS NULL`])
  return joinSql(choices, 'OR')
}

/** Selects the rows that sort after `last`. NULL sorts before all other values, but no comparison finds it. */
function follows([key, ...rest]: SortKey[], last: Record<string, unknown>): Sql {
  const { field, isDescending, isFolded } = key as SortKey
  const [column, given] = [columnOf(field, isFolded), last[field] ?? null]
  const value = isFolded && typeof given === 'string' ? fold(given) : given
  const beyond = `${column} ${isDescending ? '<' : '>'} ?`
  if (rest.length === 0) return [beyond, value]
  const [tie, ...values] = follows(rest, last)
  const byNull = isDescending ? `[${field}] IS NULL AND ? IS NOT NULL` : `[${field}] IS NOT NULL AND ? IS NULL`
  return [`(${beyond} OR ${byNull} OR ${column} IS ? AND ${tie})`, value, value, value, ...values]
}

const isMissingColumn = (error: unknown): boolean => String(error).includes('no such column')

/** Refuses the first field that the rows lack. SQLite's own message may differ between nodes, so no answer quotes it. */
function checkFields({ db }: Ledger, [source, ...values]: Sql, fields: string[]): void {
  const probe = (columns: string) => db.prepare(`SELECT ${columns} FROM ${source} LIMIT 0`).all(...values)
  // A fault in the statement itself is the contract's.
  probe('*')
  for (const field of fields) {
    try {
      probe(`[${field}]`)
    } catch (error) {
      throw isMissingColumn(error) ? new Refusal(`the list has no field "${field}"`) : error
    }
  }
}

/** Returns one page of the rows that `select` finds with these `values`. It checks the page, and adds its filter, order and limit. */
export function selectPage<Row>(ledger: Ledger, page: Partial<Page>, select: string, ...values: unknown[]): Row[] {
  const { sort, where, after, limit } = checkPage(page)
  const keys = withTieBreak(sort).map(parseSortKey)
  const clauses = parseWhere(where, Refusal)
  const conditions = clauses.map(({ fields, tests }) => {
    const testsOf = (field: string) => tests.map((test) => sqlOf(field, test))
    const choices = fields.map((field) => joinSql(testsOf(field), 'AND'))
    return joinSql(choices, 'OR')
  })
  if (after) conditions.push(follows(keys, after))
  const [filter, ...bound] = joinSql(conditions, 'AND')
  const order = keys.map(
    ({ field, isFolded, isDescending }) => columnOf(field, isFolded) + (isDescending ? ' DESC' : '')
  )
  // The statement may end with a semicolon or a comment.
  const source = `(${select.trimEnd().replace(/;$/, '')}\n)`
  try {
    return ledger.db
      .prepare<Row>(`SELECT * FROM ${source} WHERE ${filter} ORDER BY ${order.join()} LIMIT ?`)
      .all(...values, ...bound.map((value) => (typeof value === 'boolean' ? Number(value) : value)), limit)
  } catch (error) {
    const named = [...clauses.flatMap(({ fields }) => fields), ...keys.map(({ field }) => field)]
    if (isMissingColumn(error)) checkFields(ledger, [source, ...values], named)
    throw error
  }
}
