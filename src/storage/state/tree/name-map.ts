/**
 * The persistent sorted map that holds a directory's entries in the Merkle tree and in the scan cache. It is a flat
 * array of immutable pages of up to 128 entries, like the leaves of a copy-on-write B-tree.
 */

import type { Pacer } from '../../../base/util/pacer.ts'

/** A run of adjacent entries. A page is never empty and never changes. */
export interface Page<V> {
  readonly names: readonly string[]
  readonly values: readonly V[]
}

/** A name with its new value, or with undefined to remove it. */
export type Update<V> = readonly [name: string, value: V | undefined]

const PAGE_ENTRIES_MAX = 128
/** A shorter page is merged with the next page, so that removals do not leave many tiny pages. */
const PAGE_ENTRIES_MIN = 32
const NO_ENTRIES: Page<never> = { names: [], values: [] }

/**
 * An immutable map of directory entries, ordered by name. An updated map shares its untouched pages with the original.
 * Updating and comparing therefore skip the unchanged entries of a large directory.
 */
export class NameMap<V> {
  static readonly EMPTY = new NameMap<never>([])
  readonly pages: readonly Page<V>[]
  readonly size: number
  /** Where the last lookup ended. A full scan asks for the names in order, and then needs few searches. */
  #lastPage: Page<V> = NO_ENTRIES
  #lastAt = 0

  private constructor(pages: readonly Page<V>[]) {
    this.pages = pages
    this.size = pages.reduce((sum, page) => sum + page.names.length, 0)
  }

  get(name: string): V | undefined {
    if (this.#lastPage.names[this.#lastAt + 1] === name) return this.#lastPage.values[++this.#lastAt]
    const { pages } = this
    const page = pages[findLast(pages.length, (i) => compareNames(pages[i]!.names[0]!, name) <= 0)]
    if (page === undefined) return undefined
    const at = findLast(page.names.length, (i) => compareNames(page.names[i]!, name) <= 0)
    this.#lastPage = page
    this.#lastAt = at
    return page.names[at] === name ? page.values[at] : undefined
  }

  *keys(): Generator<string> {
    for (const page of this.pages) yield* page.names
  }

  *values(): Generator<V> {
    for (const page of this.pages) yield* page.values
  }

  *[Symbol.iterator](): Generator<[string, V]> {
    for (const page of this.pages) yield* entriesOf(page)
  }

  /** @param updates in any order, with each name at most once */
  async with(updates: readonly Update<V>[], pacer: Pacer): Promise<NameMap<V>> {
    const sorted = [...updates].sort((a, b) => compareNames(a[0], b[0]))
    const old = this.size === 0 ? [NO_ENTRIES] : this.pages
    const writer = new PageWriter<V>()
    let next = 0
    for (const [index, page] of old.entries()) {
      const end = old[index + 1]?.names[0]
      const hasUpdate = () => next < sorted.length && (end === undefined || compareNames(sorted[next]![0], end) < 0)
      if (!hasUpdate()) {
        writer.share(page)
        continue
      }
      const { names, values } = page
      let at = 0
      while (hasUpdate()) {
        const [name, value] = sorted[next++]!
        for (; at < names.length && compareNames(names[at]!, name) < 0; at++) writer.add(names[at]!, values[at]!)
        if (names[at] === name) at++
        if (value !== undefined) writer.add(name, value)
        if (pacer.due()) await pacer.pause()
      }
      for (; at < names.length; at++) writer.add(names[at]!, values[at]!)
    }
    return new NameMap(writer.finish())
  }

  /** Yields, in order, each name whose value is not the same object as in `before`. */
  *changesSince(before: NameMap<V> = NameMap.EMPTY): Generator<[name: string, old: V | undefined, now: V | undefined]> {
    const old = new Cursor(before.pages)
    const now = new Cursor(this.pages)
    while (old.page !== undefined || now.page !== undefined) {
      if (old.page === now.page) {
        old.nextPage()
        now.nextPage()
        continue
      }
      let order: number
      if (old.page === undefined) order = 1
      else if (now.page === undefined) order = -1
      else order = compareNames(old.name, now.name)
      const name = order < 0 ? old.name : now.name
      const oldValue = order <= 0 ? old.take() : undefined
      const value = order >= 0 ? now.take() : undefined
      if (oldValue !== value) yield [name, oldValue, value]
    }
  }
}

class PageWriter<V> {
  readonly #pages: Page<V>[] = []
  readonly #names: string[] = []
  readonly #values: V[] = []

  add(name: string, value: V): void {
    this.#names.push(name)
    this.#values.push(value)
    if (this.#names.length > PAGE_ENTRIES_MAX) this.#flush(PAGE_ENTRIES_MAX - PAGE_ENTRIES_MIN)
  }

  /** Appends an existing page without copying it, unless the entries before it are too few for a page. */
  share(page: Page<V>): void {
    if (this.#names.length >= PAGE_ENTRIES_MIN) this.#flush(this.#names.length)
    if (this.#names.length > 0) for (const [name, value] of entriesOf(page)) this.add(name, value)
    else if (page !== NO_ENTRIES) this.#pages.push(page)
  }

  finish(): Page<V>[] {
    if (this.#names.length > 0) this.#flush(this.#names.length)
    return this.#pages
  }

  #flush(count: number): void {
    this.#pages.push({ names: this.#names.splice(0, count), values: this.#values.splice(0, count) })
  }
}

class Cursor<V> {
  /** Undefined after the last entry. */
  page: Page<V> | undefined
  readonly #pages: readonly Page<V>[]
  #index = 0
  #at = 0

  constructor(pages: readonly Page<V>[]) {
    this.#pages = pages
    this.page = pages[0]
  }

  get name(): string {
    return this.page!.names[this.#at]!
  }

  take(): V {
    const { values } = this.page!
    const value = values[this.#at++]!
    if (this.#at === values.length) this.nextPage()
    return value
  }

  nextPage(): void {
    this.page = this.#pages[++this.#index]
    this.#at = 0
  }
}

export function entriesOf<V>({ names, values }: Page<V>): [string, V][] {
  return names.map((name, at) => [name, values[at]!])
}

/** Binary search: returns the last index below `count` that passes, or 0. All passing indices must come first. */
export function findLast(count: number, passes: (index: number) => boolean): number {
  let low = 0
  for (let high = count - 1; low < high;) {
    const middle = (low + high + 1) >> 1
    if (passes(middle)) low = middle
    else high = middle - 1
  }
  return low
}

/** Orders names by their UTF-8 bytes. JavaScript's own order compares UTF-16 units, and differs for surrogates. */
export function compareNames(a: string, b: string): number {
  const length = Math.min(a.length, b.length)
  for (let i = 0; i < length; i++) {
    let x = a.charCodeAt(i)
    let y = b.charCodeAt(i)
    if (x === y) continue
    if (x >= 0xd800 && y >= 0xd800) {
      // Surrogates stand for code points above all others of the basic plane.
      x = x >= 0xe000 ? x - 0x800 : x + 0x2000
      y = y >= 0xe000 ? y - 0x800 : y + 0x2000
    }
    return x - y
  }
  return a.length - b.length
}
