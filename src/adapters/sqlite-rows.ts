/**
 * Tells which tables differ between two versions of an SQLite database, without SQLite. That a file has changed says
 * little, because one database holds an application's data beside its sessions, logs and caches.
 *
 * Only the rows of those pages are compared whose bytes or whose table have changed. Every changed page must be accounted
 * for, as part of a table, of an index or of the free list. Otherwise the answer is "unknown".
 *
 * The format is that of sqlite.org/fileformat2.html, sections 1 and 2.
 */
import * as fs from 'node:fs'
import type { Committed } from '../sdk/node/committed-pages.ts'
import { BLOCK_BYTES, withFile } from './file-blocks.ts'
import { orElse } from './machine.ts'
import { readCommitted } from './wal.ts'

const HEADER_BYTES = 100
const AT = { pageSize: 16, reserved: 20, freeList: 32 }
const PAGE = { indexInterior: 2, tableInterior: 5, indexLeaf: 10, tableLeaf: 13 }
/** The bytes of a value, for the serial types below 12. */
const SIZES = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0]
const SCHEMA = 'sqlite_schema'
/** Each row of this table holds the last id of the table that it names. */
const SEQUENCES = 'sqlite_sequence'
/** The header's fields that a program sets, from the page cache's size to the application's id. */
const SETTINGS = [48, 72] as const

interface Row {
  id: bigint | null
  record: Buffer
}

function readVarint(bytes: Buffer, start: number): [value: bigint, next: number] {
  let value = 0n
  for (let at = start; at < start + 8; at++) {
    const byte = bytes.readUInt8(at)
    value = (value << 7n) | BigInt(byte & 0x7f)
    if (byte < 0x80) return [value, at + 1]
  }
  return [(value << 8n) | BigInt(bytes.readUInt8(start + 8)), start + 9]
}

/** Returns the bytes of each value. */
function splitRecord(record: Buffer): Buffer[] {
  const [headBytes, first] = readVarint(record, 0)
  const values: Buffer[] = []
  for (let at = first, body = Number(headBytes); at < headBytes;) {
    const [code, next] = readVarint(record, at)
    const type = Number(code)
    const size = SIZES[type] ?? Math.floor((type - 12) / 2)
    values.push(record.subarray(body, body + size))
    body += size
    at = next
  }
  return values
}

const readIfThere = (path: string): Buffer => (fs.existsSync(path) ? fs.readFileSync(path) : Buffer.alloc(0))

export const readLog = (database: string): Committed | null =>
  readCommitted(readIfThere(`${database}-wal`), readIfThere(`${database}-shm`))

/** One version of a database, with the commits of its write-ahead log. A method throws if the format is broken. */
class Database {
  private readonly fd: number
  readonly pageBytes: number
  readonly pageCount: number
  readonly log: Committed | null
  /** The pages that hold the overflow of the rows that were read. */
  readonly overflow = new Set<number>()
  readonly #usable: number

  constructor(fd: number, path: string) {
    this.fd = fd
    const header = this.readFile(0, HEADER_BYTES)
    const size = header.readUInt16BE(AT.pageSize)
    this.pageBytes = size === 1 ? 65_536 : size
    this.#usable = this.pageBytes - header.readUInt8(AT.reserved)
    if (this.#usable < 480) throw new RangeError('no database')
    this.log = readLog(path)
    this.pageCount = this.log?.pageCount ?? Math.ceil(fs.fstatSync(fd).size / this.pageBytes)
  }

  /** Gives zeros beyond the file's end. */
  readFile(at: number, bytes: number): Buffer {
    const buffer = Buffer.alloc(bytes)
    fs.readSync(this.fd, buffer, 0, bytes, at)
    return buffer
  }

  page(number: number): Buffer {
    return this.log?.pages.get(number) ?? this.readFile((number - 1) * this.pageBytes, this.pageBytes)
  }

  /** Maps each page of a b-tree to its table, or to null for an index. */
  findOwners(): Map<number, string | null> {
    const owners = new Map<number, string | null>()
    this.#walk(1, SCHEMA, owners)
    for (const { record } of [...owners.keys()].flatMap((number) => this.rowsOf(number))) {
      const [type, name, , root] = splitRecord(record)
      const page = root?.length ? root.readUIntBE(0, root.length) : 0
      if (page > 0) this.#walk(page, String(type) === 'index' ? null : String(name), owners)
    }
    this.overflow.clear()
    return owners
  }

  listFreePages(): Set<number> {
    const free = new Set<number>()
    for (let trunk = this.page(1).readUInt32BE(AT.freeList); trunk !== 0 && !free.has(trunk);) {
      const page = this.page(trunk)
      free.add(trunk)
      for (let leaf = 0; leaf < page.readUInt32BE(4); leaf++) free.add(page.readUInt32BE(8 + 4 * leaf))
      trunk = page.readUInt32BE(0)
    }
    return free
  }

  rowsOf(number: number): Row[] {
    const { page, type, cells } = this.#open(number)
    if (type === PAGE.tableInterior) return []
    return cells.map((cell) => {
      const [size, next] = readVarint(page, type === PAGE.indexInterior ? cell + 4 : cell)
      const [id, at] = type === PAGE.tableLeaf ? readVarint(page, next) : [null, next]
      return { id, record: this.#readPayload(page.subarray(at), Number(size), id !== null) }
    })
  }

  #open(number: number): { page: Buffer; type: number; cells: number[]; children: number[] } {
    const page = this.page(number)
    const start = number === 1 ? HEADER_BYTES : 0
    const type = page.readUInt8(start)
    if (!Object.values(PAGE).includes(type)) throw new RangeError('no page of a b-tree')
    const isInterior = type < PAGE.indexLeaf
    const list = start + (isInterior ? 12 : 8)
    const cells = Array.from({ length: page.readUInt16BE(start + 3) }, (_, at) => page.readUInt16BE(list + 2 * at))
    return { page, type, cells, children: isInterior ? [...cells, start + 8].map((at) => page.readUInt32BE(at)) : [] }
  }

  /** All leaves are equally deep, so only one of them is read. */
  #walk(root: number, owner: string | null, owners: Map<number, string | null>): void {
    for (let level = [root]; level[0] !== undefined;) {
      for (const number of level) {
        if (owners.has(number) || number > this.pageCount) throw new RangeError('no tree')
        owners.set(number, owner)
      }
      level = this.#open(level[0]).children.length === 0 ? [] : level.flatMap((each) => this.#open(each).children)
    }
  }

  #readPayload(cell: Buffer, size: number, isOfTable: boolean): Buffer {
    const usable = this.#usable
    const most = isOfTable ? usable - 35 : Math.floor(((usable - 12) * 64) / 255) - 23
    if (size <= most) return cell.subarray(0, size)
    const least = Math.floor(((usable - 12) * 32) / 255) - 23
    const fitting = least + ((size - least) % (usable - 4))
    const local = fitting <= most ? fitting : least
    const parts = [cell.subarray(0, local)]
    for (let left = size - local, next = cell.readUInt32BE(local); left > 0; left -= usable - 4) {
      if (next === 0 || parts.length > this.pageCount) throw new RangeError('no whole row')
      const page = this.page(next)
      this.overflow.add(next)
      parts.push(page.subarray(4, usable))
      next = page.readUInt32BE(0)
    }
    return Buffer.concat(parts, size)
  }
}

function findChangedPages(before: Database, after: Database, blocks: Iterable<number>): Set<number> {
  const length = BLOCK_BYTES / after.pageBytes
  const suspects = [before, after].flatMap(({ log }) => [...(log?.pages.keys() ?? [])])
  for (const block of blocks) suspects.push(...Array.from({ length }, (_, at) => block * length + at + 1))
  return new Set(suspects.filter((each) => each <= after.pageCount && !before.page(each).equals(after.page(each))))
}

function compare(before: Database, after: Database, blocks: Iterable<number>): string[] | null {
  if (before.pageBytes !== after.pageBytes || before.page(1).compare(after.page(1), ...SETTINGS, ...SETTINGS))
    return null
  const changed = findChangedPages(before, after, blocks)
  const [old, now] = [before.findOwners(), after.findOwners()]
  /** For each table and row, how many more of it there are now. */
  const surplus = new Map<string, Map<string, number>>()
  const count = (database: Database, owners: typeof old, others: typeof old, step: number): void => {
    for (const [number, table] of owners) {
      // A page that leaves a tree keeps its bytes.
      if (!changed.has(number) && others.get(number) === table) continue
      const rows = database.rowsOf(number)
      if (table === null) continue
      for (const { id, record } of rows) {
        const owner = table === SEQUENCES ? String(splitRecord(record)[0]) : table
        const counts = surplus.get(owner) ?? new Map<string, number>()
        const text = `${table} ${id} ${record.toString('latin1')}`
        surplus.set(owner, counts.set(text, (counts.get(text) ?? 0) + step))
      }
    }
  }
  count(before, old, now, -1)
  count(after, now, old, 1)
  // A long row may change in its overflow alone, which does not lead back to its table.
  const known = [now, after.overflow, after.listFreePages()]
  if ([...changed].some((number) => !known.some((pages) => pages.has(number)))) return null
  return [...surplus].flatMap(([table, counts]) => (counts.values().some(Boolean) ? table : []))
}

/**
 * Lists the tables whose rows differ. Returns null if that is unknown.
 *
 * @param blocks those in which the main files may differ
 */
export function findChangedTables(before: string, after: string, blocks: Iterable<number>): string[] | null {
  const compareWith = (old: number) =>
    withFile(after, 'r', (now) => compare(new Database(old, before), new Database(now, after), blocks))
  return orElse(() => withFile(before, 'r', compareWith), null)
}
