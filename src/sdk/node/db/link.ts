/**
 * Wraps one connection of the SQLite driver. Opening a connection is slow, so requests share one, and a resident
 * program keeps it from ledger to ledger.
 *
 * The invariant is that sharing must not be observable. A node whose program has just restarted has a new connection,
 * and must compute the same answers and the same file as a node with an old one. So:
 *
 * - A request that changes the connection beyond what a rollback undoes, for example by adding a function, makes it
 *   "dirty". The next request then gets a new connection.
 * - A connection outlives its execution only if its schema and all its statements are known to be harmless.
 * - SQLite's counters are reset between requests, and SQL that would reveal the connection's history is refused.
 *
 * protocols/key-value.md lists the conditions under "Keeping the connection".
 */
import { foldBytes, SQL_FOLD } from '../lists/fold.ts'
import type { Connection, DriverStatement } from '../sqlite-driver.ts'
import { EARLIER_CHANGES, KEPT_LIMITS, type Ordinary } from './plan.ts'
import { callDriver, narrow } from './values.ts'

/** Such a schema lets a request roll back the transaction, or keep it from committing. */
const FIND_RISK = "SELECT 1 FROM sqlite_master WHERE sql LIKE '%rollback%' OR sql LIKE '%deferred%'"
/** A view or a trigger with these words may reveal the connection's history, and no statement's text would show it. */
const FIND_LOOK_BACK = `SELECT 1 FROM sqlite_master WHERE sql LIKE '%pragma!_%' ESCAPE '!' OR sql LIKE '%sqlite_stmt%'
  OR sql LIKE '%fts3_tokenizer%' OR sql LIKE '%total_changes%' OR sql LIKE '%hp_earlier_changes%'`
/** With these, the file's bytes would depend on what the connection has done before: protocols/key-value.md. */
const FIND_MEMORY = `SELECT 1 FROM sqlite_master WHERE type = 'table'
  AND (rootpage = 0 OR name LIKE 'sqlite_stat_' OR sql LIKE '%without%rowid%')`
const HAS_SEQUENCE = "type = 'table' AND rootpage > 0 AND sql LIKE '%autoincrement%'"
const DELETE_NOTHING = 'DELETE FROM temp.hp_counters WHERE 0'

const quote = (name: unknown): string => `"${String(name).replaceAll('"', '""')}"`

export type Use = 'ledger' | 'migration' | 'read'

export class Link {
  readonly connection: Connection
  readonly use: Use
  /** True if each request is committed separately, because it could otherwise roll back the earlier ones. */
  readonly commitsEach: boolean
  /** True for `node:sqlite`, and false for better-sqlite3. */
  readonly isBuiltin: boolean
  /** True if the schema lets the connection serve several ledgers or reads. */
  readonly isPlain: boolean
  /** False if the connection must not outlast its execution. */
  isReusable: boolean
  /** Identifies the file as the last ledger left it, if the connection was kept. See `DatabaseFile.found`. */
  leftFile: string | null = null
  /** True if a request has left something behind that only closing the connection removes. */
  isDirty = false
  /** True if the transaction holds changes of earlier requests. */
  isShared = false
  /** True if `changes()` and `last_insert_rowid()` must be reset before the next request. */
  hasCounted = false
  #earlierChanges = 0
  #guards = 0
  #now = { date: '', time: '' }
  readonly #shared = new Map<string, DriverStatement>()
  readonly #statements = new Map<string, DriverStatement>()

  constructor(connection: Connection, use: Use, seconds: number) {
    this.connection = connection
    this.use = use
    this.isBuiltin = connection.unsafeMode === undefined
    connection.function('current_date', {}, () => this.#now.date)
    connection.function('current_time', {}, () => this.#now.time)
    connection.function('current_timestamp', {}, () => `${this.#now.date} ${this.#now.time}`)
    connection.function(EARLIER_CHANGES, {}, () => BigInt(this.#earlierChanges))
    connection.function(SQL_FOLD, {}, foldBytes)
    // The last pragma opens the temporary database, which an earlier read might have done.
    if (use === 'read') connection.exec('PRAGMA temp_store = MEMORY; PRAGMA query_only = ON; PRAGMA temp.user_version')
    else connection.exec(`PRAGMA foreign_keys = ${use === 'ledger' ? 'ON' : 'OFF'}`)
    this.commitsEach = use === 'ledger' && this.ask(FIND_RISK) !== undefined
    const hasMemory = use === 'migration' || (use === 'ledger' && this.ask(FIND_MEMORY) !== undefined)
    this.isPlain = !hasMemory && this.ask(FIND_LOOK_BACK) === undefined
    this.isReusable = this.isPlain
    if (use === 'ledger') {
      // A kept connection has this row too.
      connection.exec('CREATE TEMP TABLE hp_counters(unused); INSERT INTO hp_counters(rowid) VALUES (0)')
      this.hasCounted = true
      this.guardSequences('main')
    }
    this.begin(seconds)
  }

  begin(seconds: number): void {
    const [date = '', time = ''] = new Date(seconds * 1000).toISOString().split(/[T.]/)
    this.#now = { date, time }
    this.isShared = false
    // The query opens the log. New and kept connections then start alike, with no page in their cache.
    if (this.use !== 'read') this.connection.exec('PRAGMA main.schema_version; PRAGMA shrink_memory')
    this.run('BEGIN')
  }

  /** Returns the text to compile. A new connection refuses the same as a kept one, so that all nodes agree. */
  admit(plan: Ordinary): string {
    if (this.isPlain && plan.looksBack !== undefined) {
      throw new Error(
        `ledger.db cannot use ${plan.looksBack} here, because it tells how long this node's program has run`
      )
    }
    if (!plan.isRoutine) this.isReusable = false
    // `PRAGMA optimize` goes by all queries that the connection has seen.
    return this.isPlain && plan.optimizes ? 'PRAGMA optimize(0)' : plan.sql
  }

  /** Returns a cached statement that all requests use. Callers must not configure it, or leave it half read. */
  share(sql: string, compile: () => DriverStatement): DriverStatement {
    const known = this.#shared.get(sql)
    if (known !== undefined || sql.length > KEPT_LIMITS.length) return known ?? compile()
    if (this.#shared.size === KEPT_LIMITS.statements) this.#shared.clear()
    const statement = compile()
    this.#shared.set(sql, statement)
    return statement
  }

  /**
   * When AUTOINCREMENT runs out of numbers, SQLite rolls back the whole transaction, unless the statement has a journal of
   * its own. A trigger that might abort gives it one. A second guard on a table does no harm.
   */
  guardSequences(schema: string): void {
    for (const name of this.#quotedNames(`SELECT name FROM ${schema}.sqlite_master WHERE ${HAS_SEQUENCE}`)) {
      this.connection.exec(`CREATE TEMP TRIGGER hp_guard_${++this.#guards} AFTER INSERT ON ${schema}.${name}
        WHEN 0 BEGIN SELECT RAISE(ABORT, ''); END`)
    }
  }

  get schemas(): string[] {
    return this.#quotedNames('SELECT name FROM pragma_database_list')
  }

  #quotedNames(sql: string): string[] {
    return this.connection.prepare(sql).all().flatMap(Object.values).map(quote)
  }

  get inTransaction(): boolean {
    return (this.connection.inTransaction ?? this.connection.isTransaction) === true
  }

  get schemaVersion(): string {
    return `${this.ask('PRAGMA main.schema_version')} ${this.ask('PRAGMA temp.schema_version')}`
  }

  /**
   * Compiles a statement that reads integers as bigints. One that returns no rows needs this too: `run` also reads the
   * connection's last rowid, and `node:sqlite` throws, after the statement has run, if a number cannot hold that.
   */
  prepare(sql: string, ...options: unknown[]): DriverStatement {
    const statement = this.connection.prepare(sql, ...options)
    callDriver(statement, 'safeIntegers' in statement ? 'safeIntegers' : 'setReadBigInts', [true])
    return statement
  }

  /** Runs one of the library's own statements. */
  run(sql: string): void {
    this.#compiled(sql).run()
  }

  /** Returns the first value of a query. */
  ask(sql: string): unknown {
    return narrow(Object.values(this.#compiled(sql).get() ?? {})[0])
  }

  beginRequest(): void {
    if (this.hasCounted && this.use === 'ledger') {
      // SQL has no other way to set `last_insert_rowid()` and `changes()` to 0.
      // Most requests insert nothing. But a view of a schema that is not plain may count the replaced rows.
      if (!this.isPlain || this.#compiled(DELETE_NOTHING).run().lastInsertRowid !== 0n) {
        this.run('REPLACE INTO temp.hp_counters(rowid) VALUES (0)')
        this.run(DELETE_NOTHING)
      }
      this.#earlierChanges = this.ask('SELECT total_changes()') as number
      this.hasCounted = false
    }
    this.run('SAVEPOINT hp_0')
  }

  /** @param between statements that work only outside of a transaction */
  commitAndBegin(between = ''): void {
    this.connection.exec(`COMMIT; ${between}; BEGIN`)
    this.isShared = false
  }

  #compiled(sql: string): DriverStatement {
    return this.#statements.getOrInsertComputed(sql, () => this.prepare(sql))
  }
}
