/**
 * Keeps the write-ahead logs of the state's SQLite databases equal on all nodes, while a server has the databases open.
 *
 * A log holds random salts, so at the end of a ledger it is checkpointed into its database. What remains is an empty log
 * and an index with a generation (see wal-index.ts). The generation comes from the hash of the last ledger in which the
 * server had requests, whether or not it wrote. That meets two needs:
 *
 * - The index is part of the agreed state, so it must be equal on a node that has kept its server and on one that has
 *   just started it.
 * - No open connection may see a generation twice. Only a checkpoint without a running server repeats one.
 *
 * Spent rollback journals hold random bytes too, and are removed at the same time (see rollback-journal.ts).
 */

import { listOpenFiles, type OpenFile } from '../machine.ts'
import { whileStopped } from '../quiet.ts'
import { holdsSpentJournal, isExclusive, removeSpentJournal } from '../rollback-journal.ts'
import { canCheckpoint, checkpointInPlace, findDatabases, journalModeOf, readGeneration } from '../wal.ts'
import { GENERATION_BYTES } from '../wal-index.ts'

export class StateLogs {
  private readonly stateDir: string
  /**
   * The known databases in WAL mode. SQLite removes a log when the last connection closes. Whether that has happened
   * differs between nodes, so we remember the database and put its log back.
   */
  #databases: string[] = []
  #journaled: string[] = []
  #generation = 0

  constructor(stateDir: string) {
    this.stateDir = stateDir
  }

  /** Begins the generation of this ledger. It takes 48 bits of the hash, where SQLite itself relies on 32 random ones. */
  advance(ledgerHash: string): void {
    this.#generation = Buffer.from(ledgerHash, 'hex').readUIntBE(0, GENERATION_BYTES)
  }

  /** Checkpoints all logs. No server may run. */
  checkpoint(): void {
    this.#findDatabases()
    this.#checkpointAll([])
  }

  /**
   * Checkpoints all logs while these processes are paused. Returns the database whose locks forbid it, and then changes
   * nothing.
   *
   * @param hasAgreedBytes the server's random bytes are agreed. A database that it has locked for good is then left alone.
   */
  async checkpointUnder(pids: () => number[], hasAgreedBytes = false): Promise<string | null> {
    this.#findDatabases()
    if (this.#databases.length === 0 && this.#journaled.length === 0) return null
    const stopped = pids()
    return await whileStopped(stopped, () => {
      const open = listOpenFiles(stopped)
      if (open === null) return this.#databases[0] ?? this.#journaled[0] ?? null
      const needsCheckpoint = (database: string) => !hasAgreedBytes || !isExclusive(open, database)
      const databases = this.#databases.filter(needsCheckpoint)
      const journaled = this.#journaled.filter(needsCheckpoint)
      const locked =
        databases.find((database) => !canCheckpoint(open, database)) ??
        journaled.find((database) => holdsSpentJournal(open, database))
      if (locked === undefined) this.#checkpointAll(open, databases, journaled)
      return locked ?? null
    })
  }

  #checkpointAll(open: OpenFile[], databases = this.#databases, journaled = this.#journaled): void {
    for (const database of journaled) removeSpentJournal(database, open)
    for (const database of databases) {
      if (readGeneration(database) !== this.#generation) checkpointInPlace(database, this.#generation)
    }
  }

  #findDatabases(): void {
    const known = this.#databases.filter((database) => journalModeOf(database) === 'wal')
    const { logged, journaled } = findDatabases(this.stateDir)
    this.#databases = [...new Set([...known, ...logged])]
    this.#journaled = journaled
  }
}
