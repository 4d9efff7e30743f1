/**
 * Overwrites the unused bytes of a database's changed pages with zeros, so that a deleted row leaves no copy behind.
 * `secure_delete` clears the row itself, but misses two places:
 *
 * - When SQLite rebalances a b-tree, the old images of moved rows stay in the unallocated region of their pages.
 * - When it rolls back a savepoint, it does not restore the free pages that were used in the meantime.
 *
 * `VACUUM` would remove both, but rewrites the whole file. By sqlite.org/fileformat2.html these bytes have no meaning,
 * and what is cleared depends only on the pages' own content, so all nodes still write the same file.
 */
import { fs } from './builtins.ts'

/** The size of a b-tree page's header, by the page's first byte. */
const B_TREE_HEAD_BYTES: Record<number, number> = { 2: 12, 5: 12, 10: 8, 13: 8 }
/** An overflow page begins with a page number. From this one on, its first byte could pass for that of a b-tree page. */
const AMBIGUOUS_PAGE = 2 ** 25
const LOCK_BYTE_OFFSET = 2 ** 30
const ZEROS = Buffer.alloc(65_536)
const READ_BYTES = 256 * 1024

/** Returns a page by its number from 1, or undefined if it has not changed. */
type ChangedPage = (number: number) => Buffer | undefined

const pageBytesIn = (header: Buffer): number => (header.readUInt16BE(16) === 1 ? 65_536 : header.readUInt16BE(16))

class UnusedBytes {
  readonly #pageBytes: number
  readonly pageCount: number
  readonly #usableBytes: number
  readonly #hasPointerMaps: boolean
  /** How many bytes of each free page are in use: none of a leaf, and the list of leaves in a trunk. */
  readonly #freePages = new Map<number, number>()

  constructor(header: Buffer, changedPage: ChangedPage) {
    this.#pageBytes = pageBytesIn(header)
    this.pageCount = header.readUInt32BE(28)
    this.#usableBytes = this.#pageBytes - header.readUInt8(20)
    this.#hasPointerMaps = header.readUInt32BE(52) !== 0
    // SQLite takes and returns free pages at the front of the list, so the walk ends at the first unchanged trunk.
    for (let number = header.readUInt32BE(32); number !== 0 && !this.#freePages.has(number);) {
      const trunk = changedPage(number)
      if (trunk === undefined) break
      const end = 8 + 4 * trunk.readUInt32BE(4)
      this.#freePages.set(number, end)
      for (let at = 8; at < end; at += 4) this.#freePages.set(trunk.readUInt32BE(at), 0)
      number = trunk.readUInt32BE(0)
    }
  }

  /** Returns true if the page has changed. */
  clear(number: number, page: Buffer): boolean {
    const used = this.#freePages.get(number)
    if (used !== undefined) return clearRange(page, used, this.#usableBytes)
    const head = number === 1 ? 100 : 0
    const headBytes = B_TREE_HEAD_BYTES[page.readUInt8(head)]
    if (headBytes === undefined || this.pageCount >= AMBIGUOUS_PAGE || this.#isPointerMap(number)) return false
    const cellPointersEnd = head + headBytes + 2 * page.readUInt16BE(head + 3)
    return clearRange(page, cellPointersEnd, page.readUInt16BE(head + 5) || 65_536)
  }

  #isPointerMap(number: number): boolean {
    if (!this.#hasPointerMaps || number === 1) return false
    const place = number - ((number - 2) % (Math.floor(this.#usableBytes / 5) + 1))
    const lockBytePage = LOCK_BYTE_OFFSET / this.#pageBytes + 1
    return number === (place === lockBytePage ? place + 1 : place)
  }
}

function clearRange(page: Buffer, start: number, end: number): boolean {
  if (start >= end || end > page.length || ZEROS.compare(page, start, end, 0, end - start) === 0) return false
  page.fill(0, start, end)
  return true
}

/** Clears changed pages in memory. `oldHeader` counts unless the first page is among them. */
export function clearUnusedInPages(pages: Map<number, Buffer>, oldHeader: Buffer): void {
  const unused = new UnusedBytes(pages.get(1) ?? oldHeader, (number) => pages.get(number))
  for (const [number, page] of pages) unused.clear(number, page)
}

/** Clears the pages with these numbers in the file, or all its pages. */
export function clearUnusedInFile(file: string, header: Buffer, changed?: Set<number>): void {
  const pageBytes = pageBytesIn(header)
  const fd = fs.openSync(file, 'r+')
  try {
    const read = (first: number, into: Buffer) =>
      into.subarray(0, fs.readSync(fd, into, 0, into.length, (first - 1) * pageBytes))
    const unused = new UnusedBytes(header, (number) =>
      changed?.has(number) === false ? undefined : read(number, Buffer.allocUnsafe(pageBytes))
    )
    const buffer = Buffer.allocUnsafe(changed === undefined ? READ_BYTES : pageBytes)
    const step = buffer.length / pageBytes
    const starts = changed ?? Array.from({ length: Math.ceil(unused.pageCount / step) }, (_, index) => 1 + index * step)
    for (const first of starts) {
      const run = read(first, buffer)
      for (let at = 0, number = first; at + pageBytes <= run.length; at += pageBytes, number++) {
        const page = run.subarray(at, at + pageBytes)
        if (unused.clear(number, page)) fs.writeSync(fd, page, 0, pageBytes, (number - 1) * pageBytes)
      }
    }
  } finally {
    fs.closeSync(fd)
  }
}
