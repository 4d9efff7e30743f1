import type { Link } from './db/link.ts'
import type { KeyFiles } from './key-files.ts'

/**
 * What a resident program, which serves many executions in one process, keeps from one to the next. Consecutive reads
 * of the same state and ledger share all of it. A new ledger inherits only the database connection.
 */
export interface Cache {
  keyFiles?: KeyFiles
  /** The number of migrations that have run. */
  migrations?: number
  /** An open SQLite connection that no request has made dirty (see db/link.ts). */
  link?: Link | undefined
}
