/** The SQLite database of one execution. protocols/key-value.md says what keeps its bytes equal on all nodes. */
import { createRequire } from 'node:module'
import type { Database } from './api.js'
import { fs, loadBuiltin } from './builtins.js'

const FILE = 'state/db.sqlite'
/** SQLite writes its own version into the header here. */
const VERSION_OFFSET = 96
const FIXED_VERSION = 3_000_000

/** The node makes the state durable and undoes failed executions, so SQLite needs no journal file and no sync. */
const SETTINGS = `PRAGMA page_size = 4096; PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF;
  PRAGMA secure_delete = ON`

interface Connection extends Database {
  function(name: string, compute: () => string): unknown
  close(): unknown
}

type Driver = new (file: string, options: object) => Connection

function tryLoading<T>(load: () => T): T | undefined {
  try {
    return load()
  } catch (error) {
    if (!/^(MODULE_NOT_FOUND|ERR_UNKNOWN_BUILTIN_MODULE)$/.test(String(Object(error).code))) throw error
    return undefined
  }
}

/** The project's own package comes first, because it gives all nodes the same SQLite. */
function connect(readOnly: boolean): Connection {
  const isEmpty = readOnly && !fs.existsSync(FILE)
  const Package = tryLoading(() => createRequire(process.argv[1] ?? '/')('better-sqlite3') as Driver)
  if (Package !== undefined) return isEmpty ? new Package(':memory:', {}) : new Package(FILE, { readonly: readOnly })
  const builtin = tryLoading(() => loadBuiltin('node:sqlite') as { DatabaseSync: Driver })
  if (builtin === undefined) {
    throw new Error('ledger.db needs Node.js 22.15 or later, or the package better-sqlite3 (version 12 on Node.js 20)')
  }
  // An immutable database opens in a read-only folder even in WAL mode.
  return new builtin.DatabaseSync(isEmpty ? ':memory:' : readOnly ? `file:${FILE}?immutable=1` : FILE, {})
}

/** One transaction, with a savepoint for each request. It begins when the contract first asks for the database. */
export class Transaction {
  readonly #readOnly: boolean
  readonly #time: number
  #connection: Connection | undefined
  #isMigrating = false

  constructor(readOnly: boolean, time: number) {
    this.#readOnly = readOnly
    this.#time = time
  }

  get db(): Database {
    if (this.#connection !== undefined) return this.#connection
    const connection = connect(this.#readOnly)
    const [date = '', time = ''] = new Date(this.#time * 1000).toISOString().split(/[T.]/)
    connection.function('current_date', () => date)
    connection.function('current_time', () => time)
    connection.function('current_timestamp', () => `${date} ${time}`)
    const begin = `${SETTINGS}; PRAGMA foreign_keys = ${this.#isMigrating ? 'OFF' : 'ON'}; BEGIN; SAVEPOINT hp_request`
    connection.exec(`PRAGMA temp_store = MEMORY; ${this.#readOnly ? 'PRAGMA query_only = ON' : begin}`)
    this.#connection = connection
    return connection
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

  /** Keeps or undoes the changes of the current request. */
  endRequest(isKept: boolean): void {
    if (this.#readOnly) return
    try {
      this.#connection?.exec(`${isKept ? '' : 'ROLLBACK TO hp_request; '}RELEASE hp_request; SAVEPOINT hp_request`)
    } catch (cause) {
      const remedy = 'a contract must not commit, roll back or close ledger.db, not even in a trigger or on a conflict'
      throw new Error(`the ledger's transaction has ended early: ${remedy}`, { cause })
    }
  }

  commit(): void {
    if (this.#connection === undefined) return
    if (!this.#readOnly) this.#connection.exec('COMMIT')
    this.#connection.close()
    this.#connection = undefined
    if (!this.#readOnly) fixVersion()
  }
}

function fixVersion(): void {
  const fd = fs.openSync(FILE, 'r+')
  const version = Buffer.alloc(4)
  if (fs.readSync(fd, version, 0, 4, VERSION_OFFSET) === 4 && version.readUInt32BE() !== FIXED_VERSION) {
    version.writeUInt32BE(FIXED_VERSION)
    fs.writeSync(fd, version, 0, 4, VERSION_OFFSET)
  }
  fs.closeSync(fd)
}
