/**
 * The lifecycle of `ledger.db`, a contract's SQLite database, during one execution. The parts are:
 *
 * - `Transaction`, here: the ledger's one transaction. It opens or reuses a connection, and commits at the end.
 * - db/link.ts: one connection of the driver, with flags that say whether it can be reused.
 * - db/session.ts: one request's savepoint, which lets a failed request be undone alone.
 * - db/handle.ts and db/statement.ts: the objects that the contract sees.
 * - db/plan.ts: classifies each statement before SQLite runs it.
 * - database-file.ts: keeps the file's bytes identical on all nodes.
 */
import type { Database } from './api.ts'
import type { Cache } from './cache.ts'
import { DatabaseFile } from './database-file.ts'
import { Handle } from './db/handle.ts'
import { Link } from './db/link.ts'
import { checkForeignKeys, DbSession } from './db/session.ts'
import { connect } from './sqlite-driver.ts'
import type { Writes } from './write-frame.ts'

/** One transaction, with a savepoint for each request. It begins when the contract first asks for the database. */
export class Transaction {
  /** The current execution's transaction. A handle that the program kept from an earlier execution is routed here. */
  static #latest: Transaction
  /** The version of SQLite, once it has opened the database for a ledger. */
  version: string | undefined
  readonly #readOnly: boolean
  readonly #time: number
  readonly #checkInTime: (call: string) => void
  readonly #cache: Cache | undefined
  #file: DatabaseFile | undefined
  #link: Link | undefined
  #session: DbSession | undefined
  #handle: Handle | undefined
  #isMigrating = false

  constructor(readOnly: boolean, time: number, checkInTime: (call: string) => void, cache?: Cache) {
    this.#cache = cache
    this.#link = readOnly ? cache?.link : undefined
    this.#readOnly = readOnly
    this.#time = time
    this.#checkInTime = checkInTime
    Transaction.#latest = this
  }

  get db(): Database {
    this.#enter()
    this.#handle ??= new Handle(Transaction.#enterLatest)
    return this.#handle
  }

  static #enterLatest(): DbSession {
    return Transaction.#latest.#enter()
  }

  #enter(): DbSession {
    this.#checkInTime('ledger.db')
    this.#session ??= new DbSession(this.#cleanLink())
    return this.#session
  }

  #cleanLink(): Link {
    const old = this.#link
    // The steps of a migration may hand each other temporary tables.
    if (old !== undefined && (!old.isDirty || this.#isMigrating)) return old
    if (!this.#readOnly) this.#file ??= new DatabaseFile()
    const writingUse = this.#isMigrating ? 'migration' : 'ledger'
    const use = this.#readOnly ? 'read' : writingUse
    const link = this.#resume() ?? new Link(this.#file?.connect() ?? connect('read'), use, this.#time)
    old?.connection.close()
    Handle.poseAs(link.connection)
    if (!this.#readOnly) this.version ??= String(link.ask('SELECT sqlite_version()'))
    this.#link = link
    return link
  }

  /** Returns the connection of the last ledger, if the file is what that ledger has left. */
  #resume(): Link | undefined {
    if (this.#file === undefined || this.#cache?.link === undefined) return undefined
    const { link } = this.#cache
    this.#cache.link = undefined
    if (this.#isMigrating || link.leftFile !== this.#file.found) return void link.connection.close()
    link.begin(this.#time)
    return link
  }

  /** Foreign keys are only checked afterwards. Rebuilding a table would otherwise delete the rows that refer to it. */
  async migrate(steps: () => Promise<void>): Promise<void> {
    this.#isMigrating = true
    await steps()
    if (this.#link !== undefined) checkForeignKeys(this.#link, 'the migrations leave')
    this.commit()
    this.#isMigrating = false
  }

  /** The last step of a request that has gone well. Throws if SQLite does not keep the request's changes. */
  confirmRequest(): void {
    this.#session?.confirm()
  }

  /** Keeps or undoes the changes of the current request. */
  endRequest(isKept: boolean): void {
    if (!isKept) this.#session?.undo()
    this.#session = undefined
    this.#handle = undefined
  }

  /** @param leaveToNode sends changed pages in a `write` frame, if the node accepts one */
  commit(leaveToNode?: (writes: Writes) => void): void {
    const link = this.#link
    const file = this.#file
    this.#link = undefined
    this.#file = undefined
    if (link === undefined) return void file?.abandon()
    let isReusable = this.#cache !== undefined && link.isReusable && !link.isDirty
    if (file !== undefined) {
      link.run('COMMIT')
      link.leftFile = file.end(link.connection, isReusable, leaveToNode)
      isReusable = link.leftFile !== null
    }
    // The commit releases the lock that better-sqlite3 takes for a read.
    else if (isReusable) link.commitAndBegin()
    else link.connection.close()
    if (this.#cache !== undefined) this.#cache.link = isReusable ? link : undefined
  }
}
