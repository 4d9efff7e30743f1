import type { Link } from './db/link.js'
import type { KeyFiles } from './key-files.js'

/**
 * What one execution of a resident program leaves to the next. Reads share all of it while they are about the same state
 * and ledger. A ledger gets only the connection.
 */
export interface Cache {
  keyFiles?: KeyFiles
  /** The number of migrations that have run. */
  migrations?: number
  /** An open connection in which no request has left a trace. */
  link?: Link | undefined
}
