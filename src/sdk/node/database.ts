/** The SQLite database of one execution, and the transactions of its requests. */
import type { Database, Statement } from './api.js'
import { DatabaseFile } from './database-file.js'
import { type Connection, connect } from './sqlite-driver.js'

const BEGIN = 'BEGIN; SAVEPOINT hp_request'
/** Such a schema lets a request roll back the transaction, or keep it from committing. */
const FIND_RISK = "SELECT 1 FROM sqlite_master WHERE sql LIKE '%rollback%' OR sql LIKE '%deferred%'"
const ENDED_EARLY =
  "the ledger's transaction has ended early: a contract must not commit, roll back or close ledger.db, nor write on after a trigger or a conflict has rolled it back"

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
  /** A second connection tells whether anything was committed. */
  #observer: Connection | undefined
  #commitMark: unknown
  #file: DatabaseFile | undefined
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
    this.#file = this.#readOnly ? undefined : new DatabaseFile()
    const connection = this.#file?.connection ?? connect('read')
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
    connection.exec(`PRAGMA foreign_keys = ${this.#isMigrating ? 'OFF' : 'ON'}`)
    this.#commitsEach = !this.#isMigrating && connection.prepare(FIND_RISK).get() !== undefined
    this.#observer = this.#commitsEach ? connect('observe') : undefined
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
    const connection = this.#connection
    if (connection === undefined) return
    this.#connection = undefined
    if (this.#readOnly) return void connection.close()
    connection.exec('COMMIT')
    this.#observer?.close()
    this.#file?.close(leaveToNode)
  }
}
