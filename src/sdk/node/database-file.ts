/** The file of `ledger.db` during one execution. protocols/key-value.md says what keeps its bytes equal on all nodes. */
import { fs } from './builtins.js'
import { type Connection, connect, FILE, NAME } from './sqlite-driver.js'
import { isThere } from './state-files.js'
import { beginLog, discardLog, encodeWrites, type Part, readHeader, readLog, removeLog } from './write-ahead-log.js'

/** The header counts the file's changes in both places. */
const COUNTER_OFFSETS = [24, 92] as const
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
  // These decide which pages leave the cache. A rollback restores a free page only if it has left.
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
  /** Tells this file from another one, and from one that somebody else has changed. Empty if there is none. */
  readonly found: string

  constructor() {
    const exists = isThere(FILE)
    this.#header = exists ? readHeader(FILE) : Buffer.alloc(100)
    this.#hasLog = beginLog(FILE) !== null
    this.found = exists ? this.#identify(0) : ''
  }

  #identify(changes: number): string {
    const counter = this.#header.readUInt32BE(COUNTER_OFFSETS[0]) + changes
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
   * Closes the connection, unless it may and can stay. Its transaction must have been committed.
   *
   * @param leaveToNode takes the bytes of a frame `write`, if the node accepts one
   * @returns what the next ledger must have `found` to use the connection, or null if it is closed
   */
  end(connection: Connection, mayStay: boolean, leaveToNode?: (writes: Buffer) => void): string | null {
    const [hasLog, header] = [this.#hasLog, this.#header]
    const pages = hasLog && leaveToNode !== undefined ? readLog(FILE, measure(connection)) : null
    const hasChanged =
      pages !== null ? pages.parts.length > 0 : hasLog ? emptyLog(connection) : !readHeader(FILE).equals(header)
    if (pages !== null) discardLog(FILE)
    const stays = mayStay && (!hasLog || leaveLog(connection))
    if (!stays) connection.close()
    if (hasLog) removeLog(FILE)
    if (hasLog && !stays) checkUnused()
    if (hasChanged && pages === null) writeParts(stampsOf(header))
    else if (hasChanged && pages !== null)
      leaveToNode?.(encodeWrites(NAME, { size: pages.size, parts: [...pages.parts, ...stampsOf(header)] }))
    return stays ? this.#identify(Number(hasChanged)) : null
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
  return Number(log) > 0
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

/** Readers rely on the count of changes to drop their caches. SQLite would count each commit, or with a log none. */
function stampsOf(oldHeader: Buffer): Part[] {
  const counter = encodeNumber(oldHeader.readUInt32BE(COUNTER_OFFSETS[0]) + 1)
  return [...COUNTER_OFFSETS.map((offset): Part => [offset, counter]), [VERSION_OFFSET, encodeNumber(FIXED_VERSION)]]
}

function writeParts(parts: Part[]): void {
  const fd = fs.openSync(FILE, 'r+')
  for (const [offset, bytes] of parts) fs.writeSync(fd, bytes, 0, bytes.length, offset)
  fs.closeSync(fd)
}
