/**
 * Tracks consecutive failed executions, and formats failures for the operator. Ledgers keep closing when the contract
 * fails, so without this warning a broken contract could go unnoticed.
 */

import { hasWork } from '../../../base/codec/index.ts'
import type { Ledger } from '../../../base/model/index.ts'
import { standsForJobs } from '../../../base/model/jobs.ts'
import type { ExecutionOutcome } from '../../../contract/index.ts'
import type { FailureStreak } from '../../api/status.ts'
import { describeWait } from './party-line-notes.ts'

/** This many failures in a row may point to a broken contract. */
const MANY = 3
/** No ledger records why an execution has failed, so this many reasons are kept for the console. */
const REASONS_KEPT = 32

/**
 * Reports a streak immediately if the contract has not worked since the node started, and otherwise after three
 * failures.
 */
export class Failures {
  recent: { seq: number; reason: string }[] = []
  #hasWorked = false
  #streak: FailureStreak | null = null
  /** The streak without its last ledger. */
  #before: FailureStreak | null = null
  #mayBeInputs = false

  /** A ledger that is reported twice counts once, with the later reason. */
  failed(seq: number, reason: string, isOnInput = false): void {
    this.#mayBeInputs &&= isOnInput
    this.recent = [...this.recent.filter((each) => each.seq !== seq), { seq, reason }].slice(-REASONS_KEPT)
    const { count, firstSeq, lastSeq } = this.#streak ?? { count: 0, firstSeq: seq, lastSeq: null }
    if (seq !== lastSeq) this.#before = this.#streak
    this.#streak = { count: seq === lastSeq ? count : count + 1, firstSeq, lastSeq: seq, reason }
  }

  /** Takes back the failure of this ledger, which says nothing about the contract. */
  excuse(seq: number): void {
    if (this.#streak?.lastSeq === seq) this.#streak = this.#before
  }

  worked(): void {
    this.#hasWorked = true
    this.#mayBeInputs = true
    this.#streak = null
  }

  /** If the contract has worked, and since then failed only on users' inputs: the first such ledger. */
  get onInputsSince(): number | null {
    return this.#mayBeInputs ? (this.#streak?.firstSeq ?? null) : null
  }

  /** Null while the contract works, or did until a moment ago. */
  get streak(): FailureStreak | null {
    return this.#streak !== null && (!this.#hasWorked || this.#streak.count >= MANY) ? this.#streak : null
  }
}

/** Says whether a user may have caused this failure. */
export const failedOnInput = ({ header }: Ledger, { report }: ExecutionOutcome): boolean =>
  hasWork(header) && !(report?.suspect && standsForJobs(report.suspect))

/** Describes a failure for the operator: its reason, the request that was running, and what it waited for. */
export function describeFailure({ reason, report, party }: ExecutionOutcome): string {
  const wait = party?.wait ? `; it ${party.isLate ? 'was late for the party line' : describeWait(party.wait)}` : ''
  const { suspect } = report ?? {}
  if (suspect !== undefined && standsForJobs(suspect)) return `${reason ?? 'failed'}, in a scheduled job${wait}`
  return `${reason ?? 'failed'}${suspect ? `, in message ${suspect.index + 1} of the user ${suspect.user}` : ''}${wait}`
}

/** Says why the inputs of ledger `seq` run again. @param next the ledger that has decided so */
export function describeRetry(seq: number, next: Ledger): string {
  const why = next.header.result.status === 'void' ? 'gave different results on the nodes' : 'failed'
  return `the execution of ledger ${seq} ${why}: its requests run again, separately where necessary`
}
