/**
 * Manages the file of `ledger.db` during one execution, so that its bytes end up identical on all nodes. The file is
 * part of the hashed state, so any difference would be a disagreement.
 *
 * It fixes the pragmas whose defaults differ between builds of SQLite, and afterwards overwrites the header's change
 * counters and version with values that depend on nothing local. The pages that changed in a large file are handed to
 * the node instead of being written here (write-ahead-log.ts). protocols/key-value.md has the rules.
 */
import { fs } from './builtins.ts'
import { type Connection, connect, FILE, NAME } from './sqlite-driver.ts'
import { isThere } from './state-files.ts'
import { clearUnusedInFile } from './unused-bytes.ts'
import {
  beginLog,
  discardLog,
  isInWalMode,
  listLoggedPages,
  type Part,
  readHeader,
  readLog,
  removeLog
} from './write-ahead-log.ts'
import { encodeWrites, type Writes } from './write-frame.ts'

/** The header counts the file's changes in both places. */
const COUNTER_OFFSETS = [24, 92] as const
/**
 * Without a write-ahead log, SQLite raises the counter with each commit, and another connection may see any of those
 * values. It would keep stale pages if it met one again, so a ledger steps past them all. The step is fixed, because
 * the number of commits can differ between nodes, and odd, so that the counter takes every value before it repeats.
 */
const COUNTER_STEP = 65_537
const SCHEMA_VERSION_OFFSET = 40
/** SQLite writes its own version into the header here. */
const VERSION_OFFSET = 96
const FIXED_VERSION = 3_000_000

const SETTINGS = [
  // The node makes the state durable and undoes failed executions, so SQLite needs no journal file and no sync.
  'temp_store = MEMORY',
  'synchronous = OFF',
  // Builds of SQLite differ in these defaults, and the file's bytes depend on them.
  'page_size = 4096',
  'auto_vacuum = NONE',
  'secure_delete = ON',
  'locking_mode = NORMAL',
  'recursive_triggers = OFF',
  'trusted_schema = ON',
  // These decide the order in which a statement meets its rows.
  'automatic_index = ON',
  'reverse_unordered_selects = OFF',
  'threads = 0',
  // These decide which pages spill from the cache. A rollback restores a free page only if it has spilled.
  'cache_size = 512',
  'cache_spill = 1',
  'mmap_size = 0'
]
  .map((setting) => `PRAGMA ${setting}`)
  .join('; ')
const STILL_OPEN = 'another connection to ledger.db is still open: close it before the ledger ends'

export class DatabaseFile {
  /** The file's header before the execution. */
  readonly #header: Buffer
  readonly #hasLog: boolean
  /** Identifies the file and its version as this execution found it. Empty if there is no file. */
  readonly found: string

  constructor() {
    const exists = isThere(FILE)
    this.#header = exists ? readHeader(FILE) : Buffer.alloc(100)
    this.#hasLog = exists && beginLog(FILE, this.#header)
    this.found = exists ? this.#identify(false) : ''
  }

  /** The file change counter that the execution leaves. */
  #finalCounter(hasChanged: boolean): number {
    const step = this.#hasLog ? 1 : COUNTER_STEP
    return (this.#header.readUInt32BE(COUNTER_OFFSETS[0]) + (hasChanged ? step : 0)) >>> 0
  }

  #identify(hasChanged: boolean): string {
    const counter = this.#finalCounter(hasChanged)
    return `${fs.statSync(FILE, { bigint: true }).ino} ${counter} ${this.#header.readUInt32BE(SCHEMA_VERSION_OFFSET)} ${this.#hasLog}`
  }

  /** An earlier connection must have committed its changes. */
  connect(): Connection {
    const connection = connect('write')
    connection.exec(`${SETTINGS}; PRAGMA ${this.#hasLog ? 'wal_autocheckpoint = 0' : 'journal_mode = MEMORY'}`)
    return connection
  }

  /** Ends an execution in which no connection could be set up. */
  abandon(): void {
    if (this.#hasLog) removeLog(FILE)
  }

  /**
   * Closes the connection, unless it can be reused. Its transaction must have been committed.
   *
   * @param leaveToNode sends changed pages in a `write` frame, if the node accepts one
   * @returns what the next ledger must have `found` to use the connection, or null if it is closed
   */
  end(connection: Connection, isReusable: boolean, leaveToNode?: (writes: Writes) => void): string | null {
    const hasLog = this.#hasLog
    const header = this.#header
    const pages = hasLog && leaveToNode !== undefined ? readLog(FILE, measure(connection), header) : null
    let hasChanged: boolean
    if (pages !== null) hasChanged = pages.parts.length > 0
    else if (hasLog) hasChanged = emptyLog(connection)
    else hasChanged = clearIfChanged(header)
    if (pages !== null) discardLog(FILE)
    const stays = isReusable && (!hasLog || leaveLog(connection))
    if (!stays) connection.close()
    if (hasLog) removeLog(FILE)
    if (hasLog && !stays) checkUnused()
    const stamps = stampsOf(this.#finalCounter(hasChanged))
    if (hasChanged && pages === null) writeParts(stamps)
    else if (hasChanged && pages !== null)
      leaveToNode?.(encodeWrites(NAME, { size: pages.size, parts: [...pages.parts, ...stamps] }))
    return stays ? this.#identify(hasChanged) : null
  }
}

/** Returns false if another connection holds the log. */
function leaveLog(connection: Connection): boolean {
  // The cache has pages which the node has yet to write.
  connection.exec('PRAGMA shrink_memory')
  try {
    return connection.prepare('PRAGMA main.journal_mode = MEMORY').get()?.journal_mode === 'memory'
  } catch {
    return false
  }
}

function measure(connection: Connection): number {
  const ask = (name: string) => Number(connection.prepare(`PRAGMA main.${name}`).get()?.[name])
  return ask('page_count') * ask('page_size')
}

/** Lets SQLite write the log into the file. Returns false if the log held no change. */
function emptyLog(connection: Connection): boolean {
  const { busy, log } = connection.prepare('PRAGMA wal_checkpoint(FULL)').get() ?? {}
  if (Number(busy) !== 0) throw new Error(STILL_OPEN)
  if (Number(log) <= 0) return false
  // The same pages as in `readLog`, because both ways must give the same file.
  clearUnusedInFile(FILE, readHeader(FILE), listLoggedPages(FILE, Number(log)))
  return true
}

/** Returns false if the file has not changed. Without a log, any page may have, but the file is small or new. */
function clearIfChanged(oldHeader: Buffer): boolean {
  const header = readHeader(FILE)
  if (header.equals(oldHeader)) return false
  // In WAL mode, the contract's own connection has a log that may hold newer pages.
  if (!isInWalMode(header) && header.some(Boolean)) clearUnusedInFile(FILE, header)
  return true
}

/** A connection that outlives the log keeps its index. Later ledgers would trust that index, and lose their changes. */
function checkUnused(): void {
  const probe = connect('write')
  try {
    probe.exec('PRAGMA busy_timeout = 0; BEGIN EXCLUSIVE')
  } catch (cause) {
    throw String(cause).includes('locked') ? new Error(STILL_OPEN, { cause }) : cause
  } finally {
    probe.close()
  }
}

function encodeNumber(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(value >>> 0)
  return bytes
}

/**
 * Returns the header fields to overwrite after a change. Readers rely on the change counter to drop their caches, but
 * SQLite would count each commit, or none if it uses a log.
 */
function stampsOf(changeCounter: number): Part[] {
  const counter = encodeNumber(changeCounter)
  return [...COUNTER_OFFSETS.map((offset): Part => [offset, counter]), [VERSION_OFFSET, encodeNumber(FIXED_VERSION)]]
}

function writeParts(parts: Part[]): void {
  const fd = fs.openSync(FILE, 'r+')
  for (const [offset, bytes] of parts) fs.writeSync(fd, bytes, 0, bytes.length, offset)
  fs.closeSync(fd)
}
