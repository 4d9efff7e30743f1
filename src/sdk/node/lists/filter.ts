/**
 * Parses the `sort` and `where` of a live list. docs/events.md describes the language. select.ts turns the result into
 * SQL, and the client's live/query.ts applies it to announced rows. The two must agree on every row.
 */
import { fold } from './fold.ts'

export const BOUNDS = { gt: '>', gte: '>=', lt: '<', lte: '<=' }
export type Bound = keyof typeof BOUNDS

/** Equality is `in` with one value. The text of `contains` is folded, and not empty. */
export type Test =
  { kind: 'in'; values: unknown[] } | { kind: 'contains'; text: string } | { kind: Bound; value: unknown }

/** A row matches if one of the fields passes all the tests. */
export interface Clause {
  fields: string[]
  tests: Test[]
  /** Each word of a search is a clause of its own, because it may be in any of the fields. */
  isWord?: true
}

export interface SortKey {
  field: string
  isDescending: boolean
  isFolded: boolean
}

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  Object.prototype.toString.call(value) === '[object Object]'

/** The name before `:reread` in the signal that stands for this topic's rows. */
export const listOf = (topic: string): string => topic.replace(/[/:].*/, '')

/** The id breaks ties. It follows the direction of the last field, so that an index on that field serves both. */
export function withTieBreak(sort: readonly string[]): string[] {
  const total = [...sort, sort.at(-1)?.startsWith('-') ? '-id' : 'id']
  return total.slice(0, total.findIndex((key) => /^-?id$/.test(key)) + 1)
}

export function parseSortKey(key: string): SortKey {
  const name = key.replace(/^-/, '')
  const folded = /^fold\((.*)\)$/.exec(name)?.[1]
  return { field: folded ?? name, isDescending: name !== key, isFolded: folded !== undefined }
}

/** `fold` has turned the other spaces of Unicode into plain ones. */
const WORD = /[^ \t\r\n]+/g

/** Leaves out what is undefined, and an empty search. Throws a `Failure` for a malformed condition. */
export function parseWhere(where: object, Failure: new (message: string) => Error): Clause[] {
  function parseTest([kind, value]: [string, unknown]): Test[] {
    if (value === undefined || (kind === 'words' && typeof value === 'string')) return []
    if (Object.keys(BOUNDS).includes(kind)) return [{ kind: kind as Bound, value }]
    if (kind === 'in' && Array.isArray(value)) return [{ kind, values: value }]
    if (kind !== 'contains' || typeof value !== 'string')
      throw new Failure(
        'where: a condition takes gt, gte, lt or lte with a value, in with an array, or contains or words with text'
      )
    const text = fold(value)
    return text === '' ? [] : [{ kind, text }]
  }
  return Object.entries(where).flatMap(([key, given]) => {
    const tests =
      given === undefined ? [] : Object.entries(isRecord(given) ? given : { in: [given] }).flatMap(parseTest)
    const fields = key.split('|')
    const words = isRecord(given) && typeof given.words === 'string' ? fold(given.words).match(WORD) : null
    const search = [...new Set(words)].map(
      (text): Clause => ({ fields, tests: [{ kind: 'contains', text }], isWord: true })
    )
    return tests.length === 0 ? search : [{ fields, tests }, ...search]
  })
}
