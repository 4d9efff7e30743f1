/**
 * One request's use of the SQLite connection. A ledger is one transaction, and each request runs inside the savepoint
 * `hp_0`, so that a failed request can be undone alone. The request's own BEGIN, COMMIT and savepoints are emulated
 * with the nested savepoints `hp_1`, `hp_2` and so on.
 *
 * The invariant is that no request can undo the changes of an earlier one. Some SQL makes SQLite roll back the whole
 * transaction, such as a constraint with ON CONFLICT ROLLBACK. Before such SQL, the session commits the earlier
 * requests (`isolate`), or refuses the write if it is too late for that.
 */
import type { Link } from './link.ts'
import type { Control, Ordinary, Setting } from './plan.ts'

const LOST = 'SQLite has rolled back all changes of this request, which therefore fails'
const ALL_LOST = "SQLite has rolled back the ledger's transaction, as it does when the disk or memory is full"
const LEFT_OPEN = 'the request has ended inside a transaction of its own: run COMMIT or ROLLBACK'
const TOO_LATE = 'do this in a migration, or before the first change of the request'
/** Only these errors follow the clause `OR ROLLBACK`. */
const CONFLICT = /^(UNIQUE|NOT NULL|CHECK) constraint failed/
const FIND_SECOND_NAME =
  "SELECT name FROM pragma_database_list WHERE seq > 1 AND file = (SELECT file FROM pragma_database_list WHERE seq = 0) AND file <> ''"

/** Stands in the list of savepoints for `BEGIN`. */
const BEGUN = null

export class DbSession {
  readonly link: Link
  hasEnded = false
  /** These run first when the request ends. A half-read iterator, for example, would keep SQLite from ending it. */
  readonly cleanups = new Set<() => unknown>()
  /** The contract's names of the savepoints `hp_1`, `hp_2` and so on. `hp_0` is the request's start. */
  readonly #savepoints: (string | typeof BEGUN)[] = []
  #hasWritten = false
  /** The schema's version before the request's first definition. */
  #oldSchema: string | undefined
  /** True if the request has defined or attached something that `#reviewSchemas` has not seen. */
  #hasUnreviewedSchema = false
  #mayRollBack = false
  #checksKeys = false
  /** True once SQLite has rolled back the whole transaction. */
  #isLost = false

  constructor(link: Link) {
    link.beginRequest()
    this.link = link
  }

  get inTransaction(): boolean {
    return this.#savepoints.length > 0
  }

  /** Call this before a statement runs, and `afterError` if it throws. */
  before(plan: Ordinary): void {
    if (this.#isLost) throw new Error(LOST)
    if (plan.makesDirty) this.link.isDirty = true
    // The other database may have a rule with ROLLBACK.
    if (plan.kind === 'attach') this.isolate()
    this.#hasUnreviewedSchema ||= plan.kind === 'attach' || plan.definesSequence === true
    if (plan.kind === 'query' || plan.kind === 'attach') return
    if (plan.definesRollback) {
      this.isolate()
      this.#mayRollBack = true
    }
    if (plan.kind === 'write' && this.#hasUnreviewedSchema && this.link.isShared) this.#reviewSchemas()
    if (this.#mayRollBack && this.link.isShared && plan.kind !== 'define') {
      throw new Error(`a request cannot write on after it has set up a rule with ROLLBACK: ${TOO_LATE}`)
    }
    if (plan.kind === 'define') this.#oldSchema ??= this.link.schemaVersion
    this.#hasWritten = true
    this.link.hasCounted = true
    if (plan.optimizes && this.link.isPlain && this.link.use === 'ledger')
      this.link.connection.exec('ANALYZE main.sqlite_master')
  }

  /** False if a statement that was compiled before might be invalid now, or might be called from within itself. */
  get mayShare(): boolean {
    return this.#oldSchema === undefined && !this.link.isDirty
  }

  /** Keeps a new sequence, or a rule of an attached database, from rolling back the changes of earlier requests. */
  #reviewSchemas(): void {
    const { link } = this
    // `CREATE TABLE IF NOT EXISTS` mostly changes nothing.
    for (const schema of link.isDirty || this.#oldSchema !== link.schemaVersion ? link.schemas : []) {
      this.#mayRollBack ||= link.ask(`SELECT 1 FROM ${schema}.sqlite_master WHERE sql LIKE '%rollback%'`) !== undefined
      link.guardSequences(schema)
    }
    this.#hasUnreviewedSchema = false
  }

  /** A rollback restores the schema, but not all that the connection has made of it. */
  afterDefinition(): void {
    this.link.isReusable &&= this.#oldSchema === this.link.schemaVersion
  }

  afterError(plan: Ordinary, error: unknown): void {
    if (plan.kind === 'define') this.link.isReusable = false
    if (!this.link.inTransaction) {
      this.#isLost = true
      this.#savepoints.length = 0
    } else if (plan.orRollback && this.inTransaction && CONFLICT.test(Object(error).message)) {
      this.control({ kind: 'rollback', name: '' })
    }
  }

  /** Under a second name, the database would lock itself. */
  checkAttached(): void {
    const name = this.link.connection.prepare(FIND_SECOND_NAME).get()?.name
    if (name === undefined) return
    this.link.prepare('DETACH ?').run(name)
    throw new Error('ledger.db cannot attach its own file')
  }

  control({ kind, name }: Control): void {
    if (this.#isLost && kind === 'rollback') return
    if (this.#isLost) throw new Error(LOST)
    const savepoints = this.#savepoints
    if (kind === 'begin' && this.inTransaction) throw new Error('cannot start a transaction within a transaction')
    if (kind === 'begin' || kind === 'savepoint') {
      this.link.run(`SAVEPOINT hp_${savepoints.length + 1}`)
      savepoints.push(kind === 'begin' ? BEGUN : name)
      return
    }
    const isWhole = kind === 'commit' || kind === 'rollback'
    if (isWhole && !this.inTransaction) throw new Error(`cannot ${kind} - no transaction is active`)
    const depth = isWhole ? 1 : savepoints.lastIndexOf(name) + 1
    if (depth === 0) throw new Error(`no such savepoint: ${name}`)
    if (kind === 'rollback' || kind === 'rollback to') {
      this.link.run(`ROLLBACK TO hp_${depth}`)
      savepoints.length = depth
    }
    if (kind === 'rollback to') return
    this.link.run(`RELEASE hp_${depth}`)
    savepoints.length = depth - 1
  }

  set({ name, sql, isOn }: Setting): void {
    const { connection, use } = this.link
    if (this.#isLost) throw new Error(LOST)
    if (name === 'foreign_keys') return void (isOn || this.#suspendKeys())
    if ((name === 'auto_vacuum' && use !== 'migration') || (name === 'query_only' && use === 'read')) return
    if (name === 'writable_schema' && isOn) {
      if (use !== 'migration') throw new Error('only a migration can use PRAGMA writable_schema')
      // The output of `.dump` writes virtual tables in this way, which the drivers forbid by default.
      connection.unsafeMode?.(true)
      connection.enableDefensive?.(false)
    }
    // Switching it off would forget the violations that SQLite has counted so far.
    if (name === 'defer_foreign_keys' && !isOn) return
    this.link.isDirty = true
    connection.exec(name === 'writable_schema' && !isOn ? 'PRAGMA writable_schema = RESET' : sql)
  }

  /** As in SQLite, the pragma does nothing inside a transaction. */
  #suspendKeys(): void {
    if (this.link.use !== 'ledger' || this.inTransaction || this.#checksKeys) return
    if (this.#hasWritten) throw new Error(`it is too late for PRAGMA foreign_keys = OFF: ${TOO_LATE}`)
    this.link.isDirty = true
    this.#restart('PRAGMA foreign_keys = OFF')
    this.#checksKeys = true
  }

  /** Commits the earlier requests, unless this one has changes that would be committed with them. */
  isolate(): void {
    if (this.link.isShared && !this.#hasWritten) this.#restart('')
  }

  #restart(between: string): void {
    this.link.commitAndBegin(between)
    for (let depth = 0; depth <= this.#savepoints.length; depth++) this.link.run(`SAVEPOINT hp_${depth}`)
  }

  /** The last step of a request that has gone well. Throws if its changes cannot be kept. */
  confirm(): void {
    const { link } = this
    this.#cleanUp()
    if (this.#isLost) throw new Error(LOST)
    if (this.#savepoints[0] === BEGUN) throw new Error(LEFT_OPEN)
    if (this.#checksKeys) checkForeignKeys(link, 'the request leaves')
    if (this.#oldSchema !== undefined && this.#oldSchema !== link.schemaVersion) link.isDirty = true
    // A commit checks deferred keys. If it fails, the transaction and its savepoints stay.
    if (link.use === 'ledger' && (link.commitsEach || link.isDirty)) link.commitAndBegin()
    else {
      link.run('RELEASE hp_0')
      link.isShared ||= this.#hasWritten && link.use === 'ledger'
    }
  }

  /** Undoes the request. Throws if the changes of earlier requests are gone too. */
  undo(): void {
    const { link } = this
    this.#cleanUp()
    if (!link.inTransaction && link.isShared) throw new Error(ALL_LOST)
    if (!link.inTransaction) link.connection.exec('BEGIN')
    else link.connection.exec(link.commitsEach ? 'ROLLBACK; BEGIN' : 'ROLLBACK TO hp_0; RELEASE hp_0')
    if (link.isDirty && link.use === 'ledger') link.commitAndBegin()
  }

  #cleanUp(): void {
    this.hasEnded = true
    if (this.cleanups.size === 0) return
    for (const cleanup of this.cleanups) cleanup()
    this.cleanups.clear()
  }
}

export function checkForeignKeys(link: Link, whoLeaves: string): void {
  const broken = link.connection.prepare('SELECT "table", parent FROM pragma_foreign_key_check').get()
  if (broken !== undefined) throw new Error(`${whoLeaves} a row of ${broken.table} without its ${broken.parent}`)
}
