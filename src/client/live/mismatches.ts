/** Compares a live list with a fresh read, to find the changes that a contract has not announced. */
import type { Prefix } from './prefix.ts'
import { fieldOf, type ListRow } from './query.ts'

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

/** A missing field equals null, because SQLite stores it as that. */
function differingFields(a: object, b: object): string[] {
  return Object.keys({ ...a, ...b }).filter((name) => {
    const [left, right] = [fieldOf(a, name), fieldOf(b, name)]
    return isObject(left) && isObject(right) ? differingFields(left, right).length > 0 : left !== right
  })
}

/** Says for each row what has happened to it. Only the range that both have read counts. */
export function findMismatches<Row extends ListRow>(held: Prefix<Row>, fresh: Prefix<Row>): Map<ListRow['id'], string> {
  const found = new Map<ListRow['id'], string>()
  for (const row of fresh.rows) {
    const own = held.get(row.id)
    const fields = own === undefined ? [] : differingFields(own, row)
    if (own === undefined && held.covers(row)) found.set(row.id, 'was added')
    else if (fields.length > 0) found.set(row.id, `has changed in ${fields.join(', ')}`)
  }
  for (const row of held.rows) {
    if (fresh.get(row.id) === undefined && fresh.covers(row))
      found.set(row.id, 'was removed, or is hidden from this user')
  }
  return found
}
