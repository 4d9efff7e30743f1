/** What `hp-p2p check` has found. `--json` prints it. */
import type { Difference } from '../../../storage/compare/index.ts'
import type { Need } from './adapters/index.ts'
import type { Leak } from './attribute.ts'
import type { JobsReport } from './jobs.ts'

export interface CheckReport {
  ok: boolean
  /** The ledgers that were executed in both worlds. A ledger that leaks ends the list. */
  ledgers: CheckedLedger[]
  leaks: Leak[]
  /** An answer to a read that came from memory which a write had outdated. */
  staleRead?: Difference
  /** False if the contract wrote no output and no file. */
  hasEffect: boolean
  /** What this check could not show, and hints at what the contract has printed. */
  notes: string[]
  /** The settings that an adapted program lacks. Absent if there are none. */
  needs?: Need[]
  /** Absent if the contract has scheduled no job. */
  jobs?: JobsReport
}

export interface CheckedLedger {
  seq: number
  about: string
  /** How the contract failed in the first world, and the end of what it printed. */
  failure: { reason: string; printed: string } | null
  /** Absent if the ledger had no requests, or the contract answers without frames. */
  answers?: Answers
}

/** The requests of one ledger. */
export interface Answers {
  sent: number
  refused: number
  /** The contract's words for the first refusal. */
  reason: string | null
  /** The end of what an adapted program has printed, if it was refused. */
  printed?: string
}
