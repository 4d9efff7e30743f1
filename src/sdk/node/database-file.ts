/** The file of `ledger.db` during one execution. protocols/key-value.md says what keeps its bytes equal on all nodes. */
import { fs } from './builtins.js'
import { type Connection, connect, FILE, NAME } from './sqlite-driver.js'
import { isThere } from './state-files.js'
import { beginLog, encodeWrites, type Part, readHeader, readLog, removeLog } from './write-ahead-log.js'

/** The header counts the file's changes in both places. */
const COUNTER_OFFSETS = [24, 92] as const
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
  /** A second connection keeps the others from emptying the log at their close. */
  #observer: Connection | undefined

  constructor() {
    this.#header = isThere(FILE) ? readHeader(FILE) : Buffer.alloc(100)
    this.#hasLog = beginLog(FILE) !== null
  }

  /** An earlier connection must have committed its changes. */
  connect(): Connection {
    const connection = connect('write')
    connection.exec(`${SETTINGS}; PRAGMA ${this.#hasLog ? 'wal_autocheckpoint = 0' : 'journal_mode = MEMORY'}`)
    if (this.#hasLog) this.#observer ??= connect('observe')
    this.#observer?.exec('PRAGMA data_version')
    return connection
  }

  /** Ends an execution in which no connection could be set up. */
  abandon(): void {
    this.#observer?.close()
    if (this.#hasLog) removeLog(FILE)
  }

  /**
   * Closes the connection, whose transaction must have been committed.
   *
   * @param leaveToNode takes the bytes of a frame `write`, if the node accepts one
   */
  close(connection: Connection, leaveToNode?: (writes: Buffer) => void): void {
    const [hasLog, header] = [this.#hasLog, this.#header]
    const pages = hasLog && leaveToNode !== undefined ? readLog(FILE, measure(connection)) : null
    const hasChanged = hasLog && (pages === null ? emptyLog(connection) : pages.parts.length > 0)
    connection.close()
    this.#observer?.close()
    if (!hasLog) return void (readHeader(FILE).equals(header) || writeParts(stampsOf(header)))
    removeLog(FILE)
    checkUnused()
    if (!hasChanged) return
    if (pages === null) writeParts(stampsOf(header))
    else leaveToNode?.(encodeWrites(NAME, { size: pages.size, parts: [...pages.parts, ...stampsOf(header)] }))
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
