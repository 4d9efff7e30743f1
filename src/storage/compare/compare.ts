/**
 * Finds and formats the differences between two results of one execution, so that a developer can see why a contract is
 * not deterministic. Nodes use it when their results diverge, and so do `hp-p2p check` and `hp-p2p replay`.
 *
 * One result may be on another node. The comparison therefore narrows down by hashes, first to an output or a file and
 * then to a block, and reads only the first block that differs. It shows an excerpt and guesses the cause.
 */

import { isUtf8 } from 'node:buffer'
import { EVENTS_KEY } from '../../base/model/reserved-keys.ts'
import { TIMES_FILE } from '../../base/model/times-file.ts'
import { BLOCK_BYTES } from '../state/disk/limits.ts'
import { CAUSES, type Cause, guessCause } from './causes.ts'
import { ITEMS, type Item, type Result } from './result.ts'

/** A comparison shows this many outputs, and as many other items. */
const SHOWN_MAX = 2
/** An excerpt shows this many bytes before and after the first difference. */
const BEFORE_BYTES = 40
const AFTER_BYTES = 48
const TEXT_MAX = 300
const NEWLINE = 0x0a
/** From "The Database Header" of https://sqlite.org/fileformat.html. */
const SQLITE_MAGIC = 'SQLite format 3\0'
const SQLITE_VERSION = { start: 96, end: 100 }

type Pair<T> = [T, T]

/** All texts are safe for a terminal. */
export interface Difference {
  /** Names the user's output or the file. */
  what: string
  /** The first differing byte, from 0; null where the contents were not compared. */
  offset: number | null
  /** The line of that byte, from 1; known for text within its first block. */
  line: number | null
  values: Pair<string>
  looksLike: Cause | null
}

export interface Comparison {
  differences: Difference[]
  /** The number of further items that differ. */
  more: number
}

/** Compares two results that began with the same state. It reads one block of each item that it shows. */
export async function compareResults(first: Result, second: Result): Promise<Comparison> {
  const a = await first.summary()
  const b = await second.summary()
  const firstFailed = a.failure !== null
  const secondFailed = b.failure !== null
  if (firstFailed !== secondFailed) {
    const values = both([a, b], ({ failure }) => (failure === null ? 'succeeded' : `failed: ${escapeText(failure)}`))
    return { differences: [{ what: 'the outcome', offset: null, line: null, values, looksLike: null }], more: 0 }
  }
  const all = new Set([...a.changes.keys(), ...b.changes.keys()])
  const differing = [...all].filter((name) => a.changes.get(name) !== b.changes.get(name))
  // An adapter's record of times differs along with any file, and would only hide the cause.
  const names = differing.filter((name) => name !== ITEMS.state + TIMES_FILE || differing.length === 1)
  const shown = [true, false].flatMap((isOutput) =>
    names.filter((name) => name.startsWith(ITEMS.output) === isOutput).slice(0, SHOWN_MAX)
  )
  const differences: Difference[] = []
  for (const name of shown) {
    const difference = await compareItem(name, first, second)
    if (difference !== null) differences.push(difference)
  }
  // Two versions can also answer one query differently, with no change of the database.
  if (differences.length > 0) differences.push(...(await compareSqlite(first, second)))
  return { differences, more: names.length - shown.length }
}

/** Returns nothing unless both programs have named their versions, and these differ. */
async function compareSqlite(first: Result, second: Result): Promise<Difference[]> {
  const own = await first.block(ITEMS.sqlite, 0)
  if (own === null || own.length === 0) return []
  const blocks: Pair<Uint8Array | null> = [own, await second.block(ITEMS.sqlite, 0)]
  const values = both(blocks, (block) => escapeText(Buffer.from(block ?? []).toString('latin1')))
  if (values.includes('') || values[0] === values[1]) return []
  const what = 'the version of SQLite, which affects pages and answers and must be the same on all validators,'
  return [{ what, offset: null, line: null, values, looksLike: null }]
}

const KIND_NAMES: Record<Item['kind'], string> = {
  nothing: 'nothing',
  data: 'a file',
  executable: 'an executable file',
  directory: 'a directory',
  symlink: 'a symlink'
}

async function compareItem(name: string, first: Result, second: Result): Promise<Difference | null> {
  const a = await first.item(name)
  const b = await second.item(name)
  const whole = { what: describeItem(name), offset: null, line: null, looksLike: null }
  if (a.kind !== b.kind && name.startsWith(ITEMS.state)) {
    return { ...whole, values: [KIND_NAMES[a.kind], KIND_NAMES[b.kind]] }
  }
  const index = findMismatch(a.blocks, b.blocks)
  // An equal item can be missing from a summary that was cut.
  if (index === null) return null
  const start = index * BLOCK_BYTES
  const x = await first.block(name, index)
  const y = await second.block(name, index)
  if (x === null || y === null) {
    const values = both([x, y], (block) => (block === null ? 'not available' : excerpt(block, 0)))
    return { ...whole, what: `${whole.what}, in the block from byte ${start},`, values }
  }
  const at = findMismatch(x, y) ?? 0
  const before = x.subarray(0, at)
  return {
    ...whole,
    offset: start + at,
    line: index === 0 && !x.includes(0) ? before.filter((byte) => byte === NEWLINE).length + 1 : null,
    values: both([x, y], (block) => excerpt(block, at)),
    looksLike: index === 0 && hasOtherSqlite(x, y) ? 'sqlite' : guessFromValues(x, y, at)
  }
}

/** Returns null if both are equal. */
export function compareBytes(what: string, first: Uint8Array, second: Uint8Array): Difference | null {
  const offset = findMismatch(first, second)
  if (offset === null) return null
  return { what, offset, line: null, values: both([first, second], (bytes) => excerpt(bytes, offset)), looksLike: null }
}

function guessFromValues(x: Uint8Array, y: Uint8Array, at: number): Cause | null {
  return guessCause(both([x, y], (block) => wordAt(block, at))) ?? (isReordered(x, y) ? 'map-order' : null)
}

/** True if both files are SQLite databases, and their headers name different versions as the last writer. */
function hasOtherSqlite(x: Uint8Array, y: Uint8Array): boolean {
  const [one, other] = both([x, y], (block) => Buffer.from(block.subarray(0, SQLITE_VERSION.end)).toString('latin1'))
  const areDatabases = one.startsWith(SQLITE_MAGIC) && other.startsWith(SQLITE_MAGIC)
  return areDatabases && one.slice(SQLITE_VERSION.start) !== other.slice(SQLITE_VERSION.start)
}

export function describeItem(name: string): string {
  if (name === ITEMS.config) return 'the requested config'
  if (name === ITEMS.output + EVENTS_KEY) return 'the list of events'
  return escapeText(name.startsWith(ITEMS.output) ? `the output for user ${name.slice(ITEMS.output.length)}` : name)
}

/** Formats a comparison as lines. @param sides the names of the two results */
export function describeComparison({ differences, more }: Comparison, sides: Pair<string>): string[] {
  const width = Math.max(...sides.map((side) => side.length)) + 1
  const lines = differences.flatMap(({ what, offset, line, values, looksLike }) => {
    const where = (offset === null ? '' : ` at byte ${offset}`) + (line === null ? '' : `, line ${line}`)
    return [
      `${what} differs${where}${looksLike === null ? '' : `; it looks like ${CAUSES[looksLike][0]}`}`,
      ...sides.map((side, index) => `  ${`${side}:`.padEnd(width)} ${values[index]}`)
    ]
  })
  return more === 0 ? lines : [...lines, `and ${more} more`]
}

function both<From, To>([first, second]: Pair<From>, convert: (value: From) => To): Pair<To> {
  return [convert(first), convert(second)]
}

function findMismatch<T>(a: ArrayLike<T>, b: ArrayLike<T>): number | null {
  for (let index = 0; index < Math.max(a.length, b.length); index++) if (a[index] !== b[index]) return index
  return null
}

/**
 * True if both blocks have the same tokens in any order. A number is one token, because two numbers often have the same
 * digits by chance.
 */
function isReordered(a: Uint8Array, b: Uint8Array): boolean {
  const [x, y] = both([a, b], (block) =>
    Buffer.from(block)
      .toString('latin1')
      .match(/\d+|\D/g)
      ?.sort()
      .join()
  )
  return x === y
}

/** Returns the number, time or path that contains byte `at`. */
function wordAt(block: Uint8Array, at: number): string {
  const text = Buffer.from(block).toString('latin1')
  const head = /[\w./:-]*$/.exec(text.slice(Math.max(0, at - TEXT_MAX), at))
  return `${head}${/^[\w./:-]*/.exec(text.slice(at, at + TEXT_MAX))}`
}

function excerpt(block: Uint8Array, at: number): string {
  if (block.length === 0) return 'nothing'
  const start = characterStart(block, Math.max(0, at - BEFORE_BYTES))
  const end = characterStart(block, at + AFTER_BYTES)
  const bytes = Buffer.from(block.subarray(start, end))
  const text = isUtf8(bytes) ? bytes.toString() : bytes.toString('latin1').replace(/[\x80-\xff]/g, escapeCharacter)
  return `${start > 0 ? '…' : ''}"${escapeText(text, Number.POSITIVE_INFINITY)}"${end < block.length ? '…' : ''}`
}

/** A cut within a UTF-8 sequence would make text look like binary data. */
function characterStart(bytes: Uint8Array, at: number): number {
  let start = at
  while (start > Math.max(0, at - 3) && (bytes[start] ?? 0) >> 6 === 0b10) start--
  return start
}

/** Escapes the invisible characters, with which a contract or a peer could steer a terminal or forge a log line. */
export function escapeText(text: string, lengthMax = TEXT_MAX): string {
  const cut = text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text
  return cut.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, escapeCharacter)
}

function escapeCharacter(character: string): string {
  const hex = (character.codePointAt(0) as number).toString(16).padStart(2, '0')
  if (character === '\n') return '\\n'
  return hex.length === 2 ? `\\x${hex}` : `\\u{${hex}}`
}
