import type { ListRow, Query } from './query.ts'

/** The newest announcement of each row: the row itself, or null if it was removed. */
export type Changes<Row> = Map<ListRow['id'], Row | null>

/**
 * The beginning of a sorted list. Invariant: it holds every row that sorts up to `last`, and no other. A row that is
 * announced beyond `last` is dropped, because unknown rows may lie before it.
 */
export class Prefix<Row extends ListRow> {
  private readonly query: Query
  readonly rows: Row[] = []
  /** Where the next page begins. That row itself may have moved or gone since. */
  last: Row | undefined
  /** True if no row lies beyond, so that `last` does not count. */
  isComplete = false
  readonly #byId = new Map<ListRow['id'], Row>()

  constructor(query: Query) {
    this.query = query
  }

  covers(row: Row): boolean {
    return this.isComplete || (this.last !== undefined && this.query.compare(row, this.last) <= 0)
  }

  get(id: ListRow['id']): Row | undefined {
    return this.#byId.get(id)
  }

  append(page: readonly Row[], isComplete: boolean): void {
    this.last = page.at(-1)
    this.isComplete = isComplete
    for (const row of page) this.set(row.id, row)
  }

  set(id: ListRow['id'], row: Row | null): void {
    const old = this.#byId.get(id)
    if (old !== undefined) this.rows.splice(this.#placeOf(old), 1)
    this.#byId.delete(id)
    if (row === null || !this.query.matches(row) || !this.covers(row)) return
    this.rows.splice(this.#placeOf(row), 0, row)
    this.#byId.set(id, row)
  }

  trim(length: number): void {
    if (this.rows.length <= length) return
    for (const { id } of this.rows.splice(length)) this.#byId.delete(id)
    this.last = this.rows.at(-1)
    this.isComplete = false
  }

  #placeOf(row: Row): number {
    let [low, high] = [0, this.rows.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.query.compare(this.rows[middle] as Row, row) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}
