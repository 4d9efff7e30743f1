/** The SQLite database of one execution. protocols/key-value.md says what keeps its bytes equal on all nodes. */
import { createRequire } from 'node:module'
import type { Database, Statement } from './api.js'
import { fs, loadBuiltin } from './builtins.js'
import { beginLog, encodeWrites, isInWalMode, type Part, readHeader, readLog, removeLog } from './write-ahead-log.js'

const NAME = 'db.sqlite'
const FILE = `state/${NAME}`
/** The header counts the file's changes in both places. */
const COUNTER_OFFSETS = [24, 92] as const
/** SQLite writes its own version into the header here. */
const VERSION_OFFSET = 96
const FIXED_VERSION = 3_000_000

/** The node makes the state durable and undoes failed executions, so SQLite needs no journal file and no sync. */
const SETTINGS = 'PRAGMA page_size = 4096; PRAGMA synchronous = OFF; PRAGMA secure_delete = ON'
const BEGIN = 'BEGIN; SAVEPOINT hp_request'
/** Such a schema lets a request roll back the transaction, or keep it from committing. */
const FIND_RISK = "SELECT 1 FROM sqlite_master WHERE sql LIKE '%rollback%' OR sql LIKE '%deferred%'"
const ENDED_EARLY =
  "the ledger's transaction has ended early: a contract must not commit, roll back or close ledger.db, nor write on after a trigger or a conflict has rolled it back"
const STILL_OPEN = 'another connection to ledger.db is still open: close it before the ledger ends'

interface Connection extends Database {
  function(name: string, compute: () => string): unknown
  close(): unknown
}

type Driver = new (file: string | Buffer, options: object) => Connection

function tryLoading<T>(load: () => T): T | undefined {
  try {
    return load()
  } catch (error) {
    if (!/^(MODULE_NOT_FOUND|ERR_UNKNOWN_BUILTIN_MODULE)$/.test(String(Object(error).code))) throw error
    return undefined
  }
}

/**
 * The project's own package comes first, because it gives all nodes the same SQLite.
 *
 * @param use an observer only reads, but sees what the writer commits
 */
function connect(use: 'write' | 'read' | 'observe'): Connection {
  const isEmpty = use === 'read' && !fs.existsSync(FILE)
  // An immutable database opens in a read-only folder even in WAL mode.
  const immutable = `file:${FILE}?immutable=1`
  const Package = tryLoading(() => createRequire(process.argv[1] ?? '/')('better-sqlite3') as Driver)
  if (Package !== undefined) {
    if (isEmpty) return new Package(':memory:', {})
    if (use !== 'read' || !isInWalMode(readHeader(FILE))) return new Package(FILE, { readonly: use !== 'write' })
    // The package takes a URI only if it is told so before its first use. A copy in memory opens in any case.
    process.env.SQLITE_USE_URI ??= '1'
    try {
      return new Package(immutable, { readonly: true })
    } catch {
      return new Package(fs.readFileSync(FILE).fill(1, 18, 20), { readonly: true })
    }
  }
  const builtin = tryLoading(() => loadBuiltin('node:sqlite') as { DatabaseSync: Driver })
  if (builtin === undefined) {
    throw new Error('ledger.db needs Node.js 22.15 or later, or the package better-sqlite3 (version 12 on Node.js 20)')
  }
  if (use === 'read') return new builtin.DatabaseSync(isEmpty ? ':memory:' : immutable, {})
  return new builtin.DatabaseSync(FILE, { readOnly: use === 'observe' })
}

/** Lets `open` collect the iterators of the connection's statements. */
function trackIterators(connection: Connection, open: Iterator<unknown>[]): void {
  const prepare = connection.prepare.bind(connection)
  connection.prepare = <Row>(...args: [string]) => {
    const statement: Statement<Row> & { iterate?(...values: unknown[]): Iterator<Row> } = prepare<Row>(...args)
    const { iterate } = statement
    if (iterate === undefined) return statement
    statement.iterate = (...values) => {
      const iterator = iterate.apply(statement, values)
      open.push(iterator)
      return iterator
    }
    return statement
  }
}

/** One transaction, with a savepoint for each request. It begins when the contract first asks for the database. */
export class Transaction {
  /** The version of SQLite, once it has opened the database for a ledger. */
  version: string | undefined
  readonly #readOnly: boolean
  readonly #time: number
  #connection: Connection | undefined
  /** A second connection tells whether anything was committed, and keeps the first from emptying the log at its close. */
  #observer: Connection | undefined
  #commitMark: unknown
  /** The file's header, if the changes go to a log. */
  #header: Buffer | null = null
  /** True if each request is committed by itself, so that it cannot take others with it. */
  #commitsEach = false
  #isMigrating = false
  /** A half-read iterator would keep SQLite from ending its request. */
  readonly #iterators: Iterator<unknown>[] = []

  constructor(readOnly: boolean, time: number) {
    this.#readOnly = readOnly
    this.#time = time
  }

  get db(): Database {
    if (this.#connection !== undefined) return this.#connection
    const connection = connect(this.#readOnly ? 'read' : 'write')
    const [date = '', time = ''] = new Date(this.#time * 1000).toISOString().split(/[T.]/)
    connection.function('current_date', () => date)
    connection.function('current_time', () => time)
    connection.function('current_timestamp', () => `${date} ${time}`)
    if (this.#readOnly) connection.exec('PRAGMA temp_store = MEMORY; PRAGMA query_only = ON')
    else this.#begin(connection)
    trackIterators(connection, this.#iterators)
    this.#connection = connection
    return connection
  }

  #begin(connection: Connection): void {
    this.#header = beginLog(FILE)
    const journal = this.#header === null ? 'journal_mode = MEMORY' : 'wal_autocheckpoint = 0'
    const foreignKeys = `foreign_keys = ${this.#isMigrating ? 'OFF' : 'ON'}`
    connection.exec(`PRAGMA temp_store = MEMORY; ${SETTINGS}; PRAGMA ${journal}; PRAGMA ${foreignKeys}`)
    this.#commitsEach = !this.#isMigrating && connection.prepare(FIND_RISK).get() !== undefined
    this.#observer = this.#commitsEach || this.#header !== null ? connect('observe') : undefined
    this.#commitMark = this.#readCommitMark()
    this.version = String(connection.prepare('SELECT sqlite_version() AS version').get()?.version)
    connection.exec(BEGIN)
  }

  #readCommitMark(): unknown {
    return this.#observer?.prepare('PRAGMA data_version').get()?.data_version
  }

  /** Foreign keys are only checked afterwards. Rebuilding a table would otherwise delete the rows that refer to it. */
  async migrate(steps: () => Promise<void>): Promise<void> {
    this.#isMigrating = true
    await steps()
    const broken = this.#connection?.prepare('PRAGMA foreign_key_check').get()
    if (broken !== undefined)
      throw new Error(`the migrations leave a row of ${broken.table} without its ${broken.parent}`)
    this.commit()
    this.#isMigrating = false
  }

  /** The last step of a request that has gone well. Throws if SQLite does not keep the request's changes. */
  confirmRequest(): void {
    this.#closeIterators()
    if (this.#commitsEach) this.#connection?.exec('RELEASE hp_request; SAVEPOINT hp_request; COMMIT')
  }

  /** Keeps or undoes the changes of the current request. */
  endRequest(isKept: boolean): void {
    const connection = this.#connection
    this.#closeIterators()
    if (this.#readOnly || connection === undefined) return
    try {
      if (!this.#commitsEach) {
        connection.exec(`${isKept ? '' : 'ROLLBACK TO hp_request; '}RELEASE hp_request; SAVEPOINT hp_request`)
        return
      }
      // The savepoint begins a transaction if SQLite has rolled back the request's own.
      if (!isKept) connection.exec('SAVEPOINT hp_request; ROLLBACK')
      const mark = this.#readCommitMark()
      if (!isKept && mark !== this.#commitMark) throw new Error('a part of a failed request is committed')
      this.#commitMark = mark
      connection.exec(BEGIN)
    } catch (cause) {
      throw new Error(ENDED_EARLY, { cause })
    }
  }

  #closeIterators(): void {
    while (this.#iterators.length > 0) this.#iterators.pop()?.return?.()
  }

  /** @param leaveToNode takes the bytes of a frame `write`, if the node accepts one */
  commit(leaveToNode?: (writes: Buffer) => void): void {
    const [connection, header] = [this.#connection, this.#header]
    if (connection === undefined) return
    this.#connection = undefined
    if (this.#readOnly) return void connection.close()
    connection.exec('COMMIT')
    const pages = header !== null && leaveToNode !== undefined ? readLog(FILE, measure(connection)) : null
    const hasChanged = header !== null && (pages === null ? emptyLog(connection) : pages.parts.length > 0)
    connection.close()
    this.#observer?.close()
    if (header === null) return void fixVersion()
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

/** With a log, SQLite does not count every change. Readers rely on that count to drop their caches. */
function stampsOf(oldHeader: Buffer): Part[] {
  const counter = encodeNumber(oldHeader.readUInt32BE(COUNTER_OFFSETS[0]) + 1)
  return [...COUNTER_OFFSETS.map((offset): Part => [offset, counter]), [VERSION_OFFSET, encodeNumber(FIXED_VERSION)]]
}

function fixVersion(): void {
  const version = readHeader(FILE).readUInt32BE(VERSION_OFFSET)
  if (version !== 0 && version !== FIXED_VERSION) writeParts([[VERSION_OFFSET, encodeNumber(FIXED_VERSION)]])
}

function writeParts(parts: Part[]): void {
  const fd = fs.openSync(FILE, 'r+')
  for (const [offset, bytes] of parts) fs.writeSync(fd, bytes, 0, bytes.length, offset)
  fs.closeSync(fd)
}
