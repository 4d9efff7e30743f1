/** Takes a batch of signed requests from a client, and resolves with its outcome. `submit` has each step in its order. */

import { VerifierThread } from '../../../base/crypto/verifier-thread.ts'
import type { Ledger } from '../../../base/model/index.ts'
import type { TimeProof } from '../../../base/model/no-effect-proof.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import type { Engine, LedgerListener, UserLayer } from '../../../engine/api/engine.ts'
import { judgeAnswer, type RecentCalls } from '../../server/recent-calls.ts'
import type { Outcome, Requests, Submission } from '../types.ts'
import type { Acceptance } from './acceptance.ts'
import { BudgetedInputs, submitChecked } from './budgeted.ts'
import { BudgetedUploads } from './budgeted-uploads.ts'
import type { Gate } from './gate.ts'
import { LedgerProofs } from './ledger-proofs.ts'
import { LedgerResults, type LedgerResultsOptions } from './ledger-results.ts'
import { NextLedger, type NextLedgerOptions } from './next-ledger.ts'
import { NoEffectProofs, type NoEffectProofsOptions } from './no-effect-proofs.ts'
import { OldBatches, type SearchedLedgers } from './old-batches.ts'
import { isTooOldToTell, Outcomes } from './outcomes.ts'
import type { RefusalBudget } from './refusal-budget.ts'
import { RequestService } from './request-service.ts'
import { VerifyAhead } from './verify-ahead.ts'

export type SignedRequestsParts = LedgerResultsOptions &
  NextLedgerOptions &
  Omit<NoEffectProofsOptions, 'outcomes' | 'proofs'> & {
    signal: AbortSignal
    engine: Engine
    ledgers: SearchedLedgers
    gateway: { recentRequests: RecentCalls }
    acceptance: Acceptance
    budget: RefusalBudget
    isAdapted(): boolean
    gate: Gate
    programs: { readonly refusal: string | null }
  }

export interface SignedRequests extends LedgerListener {
  readonly requests: Requests
  /** Must be notified of each ledger's settlement. */
  readonly results: LedgerResults
  /** Queues an unsigned input, within the same budget for refusals as batches. */
  readonly submitInput: Engine['submitInput']
  /** Counts the results of the inputs outside of batches. */
  readonly inputsAnswered: UserLayer['inputsAnswered']
  proveTime(): Promise<TimeProof | null>
  /** Starts the services for peers. */
  serve(): Promise<void>
}

export function createSignedRequests(parts: SignedRequestsParts): SignedRequests {
  const results = new LedgerResults(parts)
  const nextLedger = new NextLedger(parts)
  const proofs = new LedgerProofs(parts.ledgers)
  const service = new RequestService({ ...parts, results, proofs, nextLedger })
  const outcomes = new Outcomes(service, parts.engine, new OldBatches(parts))
  const noEffectProofs = new NoEffectProofs({ ...parts, outcomes, proofs })
  const thread = new VerifierThread((error) =>
    parts.log.warn(`signatures are verified on the main thread: ${messageOf(error)}`)
  )
  parts.signal.addEventListener('abort', () => thread.stop())
  const verifyAhead = new VerifyAhead(service, thread)
  const recent = parts.gateway.recentRequests
  const inputs = new BudgetedInputs(parts, parts.engine)
  const uploads = new BudgetedUploads(parts.budget, parts.isAdapted)
  const checks = { acceptance: parts.acceptance, budget: uploads, gate: parts.gate }

  async function submit(submission: Submission): Promise<Outcome> {
    const reason = parts.programs.refusal
    if (reason !== null) return { status: 'refused', code: 'not_updated', reason }
    // A crowd's signatures are verified on another thread. The service queues the batch, and waits for its answers.
    let outcome = await submitChecked(checks, submission, verifyAhead, service)
    if (isTooOldToTell(outcome)) outcome = await outcomes.search(submission)
    if (outcome.status === 'not_executed' && submission.wantsNoEffectProof === true)
      outcome = await noEffectProofs.addTo(outcome, submission)
    recent.noteOutcome(submission.origin, outcome)
    return outcome
  }

  return {
    requests: { submit },
    submitInput: inputs.submit,
    inputsAnswered: (result) => {
      inputs.answered(result)
      recent.note(result.origin, result.loss ? { error: result.loss } : judgeAnswer(result.output))
    },
    results,
    proveTime: () => noEffectProofs.proveTime(),
    serve: async () => void (await Promise.all([nextLedger.serve(), noEffectProofs.serve()])),
    ledgerClosed: (ledger: Ledger) => {
      nextLedger.ledgerClosed(ledger)
      service.ledgerClosed()
    }
  }
}
