/**
 * The result of running the contract on one ledger. Each node executes a ledger after it has closed, and each validator
 * puts its result into its next proposal. The following ledger then records the result that enough proposals share.
 */

import type { ConsensusConfig } from './config.ts'
import type { Hash, PublicKey } from './ids.ts'
import type { ProgramFault } from './program-fault.ts'
import type { RequestReport } from './stop.ts'

/** Result of one execution as its node sees it. A failed execution keeps the state root before it and has no output. */
export interface ExecutionResult {
  status: 'ok' | 'failed'
  stateRoot: Hash
  outputsRoot: Hash
  /** The hash of `config`, or else of the config that the executed ledger has put in force. */
  configHash: Hash
  /** The config that the contract asks for. The ledger that agrees on the result puts it in force. */
  config?: ConsensusConfig
  /** Present if the program has marked its requests. Results that differ only in this count as equal. */
  report?: RequestReport
}

/**
 * Result of seq - 1 as a ledger agrees on it. It is `state-only` when the state and the config had enough support and
 * the outputs had not, and void when nothing had.
 */
export interface AgreedResult {
  status: 'ok' | 'failed' | 'void' | 'state-only'
  stateRoot: Hash
  outputsRoot: Hash
  /** The hash of the config in force from seq + 1 on. */
  configHash: Hash
}

/** One user's output of one execution. */
export interface UserOutput {
  user: PublicKey
  content: Uint8Array
}

/** What this node saw of its newest execution. */
export interface LastExecution {
  seq: number
  status: 'ok' | 'failed'
  /** Why it failed, in words. */
  reason: string | null
  durationMs: number
  /** Present if it succeeded although a job or `onLedger` failed, or the migrations do not fit the state. */
  faults?: ProgramFault[]
  /** When the next scheduled job is due after it, in ms since the epoch. Absent if the program has named none. */
  nextJobMs?: number
}
