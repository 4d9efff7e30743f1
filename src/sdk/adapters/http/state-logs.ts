/**
 * Keeps the write-ahead logs of the state's SQLite databases equal on all nodes, while a server has the databases open.
 *
 * A log holds random salts, so at the end of a ledger it is checkpointed into its database. What remains is an empty log
 * and an index with a generation (see wal-index.ts). The index is part of the agreed state, so two rules bind the generation:
 *
 * - It must be equal on a node that has kept its server and on one that has just started it. So it is read from the state,
 *   and it advances with each ledger that has requests, whether or not they have written.
 * - No open connection may see it twice. So it stays the same only while no connection has seen it: after the server
 *   has stopped, or when the server has started in this ledger.
 */
import { whileStopped } from '../quiet.js'
import { canCheckpoint, checkpointInPlace, findLogged, journalModeOf, readGeneration } from '../wal.js'
import { listOpenFiles } from './machine.js'

export class StateLogs {
  /** SQLite removes a log with the last connection. Whether that has happened differs between nodes, so we put it back. */
  #databases: string[] = []
  /** Null until it has been read from the state, which happens before any server starts. */
  #generation: number | null = null

  constructor(private readonly stateDir: string) {}

  /** Begins the next generation. Call it once for each ledger that has requests. */
  advance(): void {
    this.#generation = (this.#generation ?? this.#findDatabases()) + 1
  }

  /** Checkpoints all logs. No server may run. */
  checkpoint(): void {
    this.#checkpointAll(this.#findDatabases())
  }

  /** Checkpoints all logs while these processes stand still. Returns false, and changes nothing, if their locks forbid it. */
  async checkpointUnder(pids: () => number[]): Promise<boolean> {
    const generation = this.#findDatabases()
    if (this.#databases.length === 0) return true
    const stopped = pids()
    return await whileStopped(stopped, () => {
      const open = listOpenFiles(stopped)
      if (open === null || !this.#databases.every((database) => canCheckpoint(open, database))) return false
      this.#checkpointAll(generation)
      return true
    })
  }

  /** Call it after the last checkpoint of a ledger. A state without logs holds no generation, so a new adapter would read 0. */
  endLedger(): void {
    if (this.#databases.length === 0) this.#generation = 0
  }

  #checkpointAll(generation: number): void {
    for (const database of this.#databases) {
      if (readGeneration(database) !== generation) checkpointInPlace(database, generation)
    }
  }

  /** Lists the databases again, and returns the present generation. */
  #findDatabases(): number {
    const known = this.#databases.filter((database) => journalModeOf(database) === 'wal')
    this.#databases = [...new Set([...known, ...findLogged(this.stateDir)])]
    this.#generation ??= this.#databases.reduce((highest, each) => Math.max(highest, readGeneration(each) ?? 0), 0)
    return this.#generation
  }
}
