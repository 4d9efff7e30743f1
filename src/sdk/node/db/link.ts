/** One connection of the driver, which serves request after request until one of them leaves a trace in it. */
import type { Connection, DriverStatement } from '../sqlite-driver.js'
import { EARLIER_CHANGES } from './plan.js'

/** Such a schema lets a request roll back the transaction, or keep it from committing. */
const FIND_RISK = "SELECT 1 FROM sqlite_master WHERE sql LIKE '%rollback%' OR sql LIKE '%deferred%'"
const HAS_SEQUENCE = "type = 'table' AND rootpage > 0 AND sql LIKE '%autoincrement%'"

const quote = (name: unknown): string => `"${String(name).replaceAll('"', '""')}"`

export type Use = 'ledger' | 'migration' | 'read'

export class Link {
  readonly connection: Connection
  readonly use: Use
  /** True if each request is committed by itself, so that it cannot take others with it. */
  readonly commitsEach: boolean
  /** True if the driver reads text only up to a zero, as that of Node.js 22 does. */
  readonly cutsText: boolean
  /** True if a request has left something behind that only closing the connection removes. */
  hasTrace = false
  /** True if the transaction holds changes of earlier requests. */
  isShared = false
  /** True if SQLite's counters tell of a request's changes. */
  hasCounted = false
  #earlierChanges = 0n
  #guards = 0
  readonly #statements = new Map<string, DriverStatement>()

  constructor(connection: Connection, use: Use, seconds: number) {
    this.connection = connection
    this.use = use
    const [date = '', time = ''] = new Date(seconds * 1000).toISOString().split(/[T.]/)
    connection.function('current_date', () => date)
    connection.function('current_time', () => time)
    connection.function('current_timestamp', () => `${date} ${time}`)
    connection.function(EARLIER_CHANGES, () => this.#earlierChanges)
    if (use === 'read') connection.exec('PRAGMA temp_store = MEMORY; PRAGMA query_only = ON')
    else connection.exec(`PRAGMA foreign_keys = ${use === 'ledger' ? 'ON' : 'OFF'}`)
    this.cutsText = this.ask('SELECT char(0)') === ''
    this.commitsEach = use === 'ledger' && this.ask(FIND_RISK) !== undefined
    if (use === 'ledger') {
      connection.exec('CREATE TEMP TABLE hp_counters(unused)')
      this.guardSequences('main')
    }
    connection.exec('BEGIN')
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
    const known = this.connection.inTransaction ?? this.connection.isTransaction
    if (known !== undefined) return known
    // Node.js 22.15 does not tell.
    try {
      this.connection.exec('BEGIN; ROLLBACK')
      return false
    } catch {
      return true
    }
  }

  get schemaVersion(): string {
    return `${this.ask('PRAGMA main.schema_version')} ${this.ask('PRAGMA temp.schema_version')}`
  }

  /** Runs one of the library's own statements. */
  run(sql: string): void {
    this.#compiled(sql).run()
  }

  /** Returns the first value of a query. */
  ask(sql: string): unknown {
    return Object.values(this.#compiled(sql).get() ?? {})[0]
  }

  beginRequest(): void {
    if (this.hasCounted && this.use === 'ledger') {
      // SQL has no other way to set `last_insert_rowid()` and `changes()` to 0.
      this.run('REPLACE INTO temp.hp_counters(rowid) VALUES (0)')
      this.run('DELETE FROM temp.hp_counters WHERE 0')
      this.#earlierChanges = BigInt(this.ask('SELECT total_changes()') as number)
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
    const statement = this.#statements.get(sql) ?? this.connection.prepare(sql)
    this.#statements.set(sql, statement)
    return statement
  }
}
