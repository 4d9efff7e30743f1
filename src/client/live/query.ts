/** The order and the filter of a live list. Values compare as in SQLite, so that the page and the contract agree. */
import {
  type Clause,
  parseSortKey,
  parseWhere,
  type SortKey,
  type Test,
  withTieBreak
} from '../../sdk/node/lists/filter.ts'
import { fold } from '../../sdk/node/lists/fold.ts'

/** A row of a live list. Its `id` is unique in the list, and never changes. */
export interface ListRow {
  /** Identifies the row. */
  id: string | number | bigint
}

/** SQLite stores a boolean as 0 or 1, and a missing field as null. */
type Operand<Value> = Value | null | undefined | (Value extends number ? boolean : never)

type Condition<Value> =
  | Operand<Value>
  | ({ [Bound in 'gt' | 'gte' | 'lt' | 'lte']?: Value | undefined } & {
      in?: readonly Operand<Value>[] | undefined
      contains?: (Value extends string ? string : never) | undefined
      words?: (Value extends string ? string : never) | undefined
    })

export type Where<Row> =
  | Partial<Row>
  | ({ [Field in keyof Row]?: Condition<Row[Field]> } & {
      [Fields in `${keyof Row & string}|${string}`]?: Condition<Row[keyof Row]>
    })

export type Sort<Row> = `${'' | '-'}${(keyof Row & string) | `fold(${keyof Row & string})`}`

/** Asks the contract for one page of a live list. It must answer with an array of rows. */
export interface PageRequest {
  /** The list's `sort`, with `id` as its last field. */
  sort: string[]
  /** The list's `where`. */
  where: Record<string, unknown>
  /** Only rows that sort after a row with these fields. It is missing for the first page. */
  after?: Record<string, unknown>
  /** The number of rows, which is at most 500. An answer with fewer ends the list. */
  limit: number
}

export const fieldOf = (row: object, name: string): unknown => (row as Record<string, unknown>)[name] ?? null

export const isRow = (value: unknown): value is ListRow =>
  ['string', 'number', 'bigint'].includes(typeof (value as ListRow | null)?.id)

const rankOf = (value: unknown): number => (value === null ? 0 : typeof value === 'string' ? 2 : 1)

/** Null comes first, then numbers, then text by code points. JavaScript's `<` would misplace emoji. */
function compareValues(a: unknown, b: unknown): number {
  if (a === b) return 0
  if (typeof a !== 'string' || typeof b !== 'string')
    return rankOf(a) - rankOf(b) || Number((a as number) > (b as number)) - Number((a as number) < (b as number))
  let at = 0
  while (a[at] === b[at]) at++
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1)
}

function passes(value: unknown, test: Test): boolean {
  if (test.kind === 'in') return test.values.some((each) => compareValues(value, asSent(each)) === 0)
  if (test.kind === 'contains') return typeof value === 'string' && fold(value).includes(test.text)
  if (value === null || rankOf(value) !== rankOf(asSent(test.value))) return false
  const order = compareValues(value, asSent(test.value))
  return { gt: order > 0, gte: order >= 0, lt: order < 0, lte: order <= 0 }[test.kind]
}

/** The contract gets the filter as JSON, in which a date is text, and NaN is null. */
function asSent(value: unknown): unknown {
  if (value instanceof Date) return value.toJSON()
  return value === undefined || Number.isNaN(value) ? null : value
}

function sortValueOf(row: object, { field, isFolded }: SortKey): unknown {
  const value = fieldOf(row, field)
  return isFolded && typeof value === 'string' ? fold(value) : value
}

export class Query {
  readonly #sort: string[]
  readonly #keys: SortKey[]
  readonly #where: [string, unknown][]
  readonly #clauses: Clause[]

  constructor(sort: string | readonly string[] = ['-id'], where: object = {}) {
    // Plain JavaScript may give one field as a string, which would be read letter by letter.
    this.#sort = withTieBreak([sort].flat())
    this.#keys = this.#sort.map(parseSortKey)
    this.#where = Object.entries(where).filter(([, value]) => value !== undefined)
    this.#clauses = parseWhere(where, TypeError)
  }

  readonly compare = (a: object, b: object): number => {
    for (const key of this.#keys) {
      const order = compareValues(sortValueOf(a, key), sortValueOf(b, key))
      if (order !== 0) return key.isDescending ? -order : order
    }
    return 0
  }

  readonly matches = (row: object): boolean =>
    this.#clauses.every(({ fields, tests }) =>
      fields.some((field) => tests.every((test) => passes(fieldOf(row, field), test)))
    )

  request(last: object | undefined, limit: number): PageRequest {
    const after = last && Object.fromEntries(this.#keys.map(({ field }) => [field, fieldOf(last, field)]))
    return { sort: this.#sort, where: Object.fromEntries(this.#where), ...(after && { after }), limit }
  }

  /** Says how a page differs from what was requested, or returns null. Such a page would hide rows, or never end. */
  findFault(rows: readonly ListRow[], { after }: PageRequest): string | null {
    if (!rows.every(this.matches)) return 'has a row that does not match `where`'
    if (after && rows[0] && this.compare(after, rows[0]) >= 0) return 'ignores `after`'
    const isSorted = rows.every((row, at) => at === 0 || this.compare(rows[at - 1] as ListRow, row) < 0)
    return isSorted ? null : `is not sorted by ${this.#sort.join(', ')}`
  }
}
