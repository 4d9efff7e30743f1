/**
 * Presents an upload to an adapted server to the `RefusalBudget` as one request. The adapter stores anybody's pieces, and the
 * server judges only the last step. Piece by piece, a new user could not finish a large upload within its share.
 *
 * So `begin` is admitted for all bytes that the upload may add, and the further steps pass within that allowance. Unless the
 * server accepts the last one, all that was stored counts as refused. A step of an upload that is not followed here is an
 * ordinary request, which `Acceptance` never finds accepted before the server has seen it.
 */

import { readStepHead, UPLOAD } from '../../../base/codec/upload-steps.ts'
import {
  type Applicant,
  type BudgetRefusal,
  REFUSAL_LIMITS,
  type RefusalBudget,
  type Settle,
  type Verdict
} from './refusal-budget.ts'

/** An upload without a step for this long counts as abandoned. */
const IDLE_MS = 300_000
const ABANDONED: Verdict = { kind: 'refused', answerBytes: 0 }

const costOf = ({ bytes }: Applicant): number => bytes + REFUSAL_LIMITS.bytesOfInput + REFUSAL_LIMITS.bytesOfLedgers

/** It leaves room for the overhead of the steps, and for some that are sent twice. */
const allowanceOf = (size: number): number => Math.ceil(size * 1.125) + 2 * UPLOAD.pieceBytes

interface Upload {
  settle: Settle
  /** What the steps may cost together. It is 0 until the adapter has taken `begin`. */
  allowance: number
  /** What the admitted steps have cost, or will. */
  bytes: number
  timer: NodeJS.Timeout
}

export class BudgetedUploads {
  readonly #budget: RefusalBudget
  readonly #isAdapted: () => boolean
  /** By user and the upload's key. */
  readonly #open = new Map<string, Upload>()

  constructor(budget: RefusalBudget, isAdapted: () => boolean) {
    this.#budget = budget
    this.#isAdapted = isAdapted
  }

  readonly isStranger: RefusalBudget['isStranger'] = (caller) => this.#budget.isStranger(caller)

  admit(applicant: Applicant): BudgetRefusal | Settle {
    const [message, second] = this.#isAdapted() ? applicant.messages() : []
    const step = message === undefined || second !== undefined ? null : readStepHead(message)
    if (step === null) return this.#budget.admit(applicant)
    const id = `${applicant.user} ${step.key}`
    const upload = this.#open.get(id)
    const cost = costOf(applicant)
    if (step.verb === 'begin' && upload === undefined && this.#open.size < REFUSAL_LIMITS.remembered)
      return this.#begin(id, applicant, cost + allowanceOf(step.number))
    if (upload === undefined || upload.bytes + cost > upload.allowance) return this.#budget.admit(applicant)
    upload.bytes += cost
    upload.timer.refresh()
    return (verdict) => {
      if (verdict.kind === 'not-stored') upload.bytes -= cost
      else if (step.verb === 'cancel') this.#close(id, upload, ABANDONED)
      // An `end` without an answer, as after a void ledger, may be sent again.
      else if (step.verb === 'end' && verdict.answerKind !== undefined) this.#close(id, upload, verdict)
    }
  }

  #begin(id: string, applicant: Applicant, allowance: number): BudgetRefusal | Settle {
    const settle = this.#budget.admit({ ...applicant, bytes: allowance, isUpload: true })
    if (typeof settle !== 'function') return settle
    const timer = setTimeout(() => this.#close(id, upload, ABANDONED), IDLE_MS)
    const upload = { settle, allowance: 0, bytes: costOf(applicant), timer: timer.unref() }
    this.#open.set(id, upload)
    return (verdict) => {
      if (verdict.kind !== 'not-stored' && verdict.answerKind === 'json') upload.allowance = allowance
      else this.#close(id, upload, verdict)
    }
  }

  #close(id: string, upload: Upload, verdict: Verdict): void {
    if (this.#open.get(id) !== upload) return
    this.#open.delete(id)
    clearTimeout(upload.timer)
    upload.settle(verdict, upload.bytes)
  }
}
