import type { Logger } from 'pino'
import type { Hash } from '../model/index.js'
import type { StateLimits } from './disk/limits.js'
import type { ScanStats } from './scan/scanner.js'

export interface StateStoreOptions {
  /** The contract's files: an ordinary directory. Made when missing. */
  stateDir: string
  /** The node's private directory, on the same file system but outside `stateDir`. Made when missing. */
  metaDir: string
  log: Logger
  limits?: Partial<StateLimits>
}

export interface ScanResult extends ScanStats {
  root: Hash
  /** False when the state is the last committed one. */
  changed: boolean
  durationMs: number
}
