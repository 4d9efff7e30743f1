/** Applies the `RefusalBudget` to batches of signed requests and to unsigned inputs, and the program's `Gate` to batches. */

import { decodeRequestBatch, REQUEST_BATCH } from '../../../base/codec/request-batch.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import type { InputsResult } from '../../../engine/api/data.ts'
import type { Engine } from '../../../engine/api/engine.ts'
import type { Outcome, Requests, Submission } from '../types.ts'
import { type Acceptance, isSelfContained } from './acceptance.ts'
import type { Gate } from './gate.ts'
import type { RefusalBudget, Settle, Verdict } from './refusal-budget.ts'

const NOT_STORED: Verdict = { kind: 'not-stored' }
const UNANSWERED: Verdict = { kind: 'refused', answerBytes: 0 }

const messagesOf = (batch: Uint8Array): Uint8Array[] => decodeRequestBatch(batch).messages

function verdictOf(acceptance: Acceptance, batch: Uint8Array, outcome: Outcome): Verdict {
  if (outcome.status === 'answered') {
    const { answers, seq } = outcome
    const answerKind = answers[0]?.kind
    if (acceptance.isBatchAccepted(seq, batch, answers))
      return { kind: 'accepted', seq, answerKind, answerBytes: answers[0]?.payload.length ?? 0 }
    // The raw requests of a batch share one answer.
    const payloads = new Set(answers.map((each) => each?.payload))
    const answerBytes = [...payloads].reduce((sum, each) => sum + (each?.length ?? 0), 0)
    return { kind: 'refused', seq, answerKind, answerBytes }
  }
  // An idempotent batch that has lost to another with its key is refused after it was queued.
  if (outcome.status === 'refused' || outcome.code === 'expired') return NOT_STORED
  return { kind: outcome.code === 'answers_dropped' ? 'accepted' : 'refused', seq: outcome.seq, answerBytes: 0 }
}

export interface Checks {
  acceptance: Acceptance
  budget: Pick<RefusalBudget, 'admit' | 'isStranger'>
  gate: Pick<Gate, 'isOn' | 'pass'>
}

/**
 * Gate and budget are asked only about a new batch with a valid signature, so a resend always gets its recorded answers.
 * The intake cannot wait for the gate. It therefore turns such a batch away, which is submitted again once it has passed.
 *
 * @param verifying verifies signatures ahead, and may hold a batch back for that
 * @param direct takes a batch at once
 */
export async function submitChecked(
  { acceptance, budget, gate }: Checks,
  submission: Submission,
  verifying: Requests,
  direct: Requests
): Promise<Outcome> {
  const { user, origin: address, isOneTime, content } = submission
  const applicant = { user, address, isOneTime, bytes: content.length, messages: () => messagesOf(content) }
  let settle: Settle | undefined
  let gated: Promise<Outcome> | undefined
  const askBudget: Submission['admit'] = () => {
    const admission = budget.admit(applicant)
    if (typeof admission !== 'function') return admission
    settle = admission
    return null
  }
  const admit: Submission['admit'] = () => {
    if (!budget.isStranger(applicant) || !gate.isOn) return askBudget()
    gated = gate.pass(submission, () => direct.submit({ ...submission, isVerified: true, admit: askBudget }))
    return { code: 'busy', reason: 'the gate is being asked' }
  }
  const first = await verifying.submit({ ...submission, admit })
  const outcome = gated === undefined ? first : await gated
  settle?.(verdictOf(acceptance, content, outcome))
  return outcome
}

interface WaitingInput {
  settle: Settle
  isFrames: boolean
}

/** Unsigned inputs have no answers of their own, so the next result of a user decides on all of its inputs that wait. */
export class BudgetedInputs {
  readonly #checks: Omit<Checks, 'gate'>
  readonly #engine: Pick<Engine, 'submitInput'>
  readonly #waiting = new Map<PublicKey, { inputs: WaitingInput[]; timer: NodeJS.Timeout }>()

  constructor(checks: Omit<Checks, 'gate'>, engine: Pick<Engine, 'submitInput'>) {
    this.#checks = checks
    this.#engine = engine
  }

  readonly submit: Engine['submitInput'] = (sender, content) => {
    const { user, address = '' } = sender
    const admission = this.#checks.budget.admit({ user, address, bytes: content.length, messages: () => [content] })
    if (typeof admission !== 'function') return { taken: false, reason: admission.reason }
    const added = this.#engine.submitInput(sender, content)
    const input = { settle: admission, isFrames: isSelfContained([content]) }
    if (!added.taken) admission(NOT_STORED)
    else if (this.#waiting.has(user)) this.#waiting.get(user)?.inputs.push(input)
    else {
      // An input that is dropped, or whose ledger this node skips, gets no result.
      const timer = setTimeout(() => this.#settle(user, () => UNANSWERED), REQUEST_BATCH.lifeMs)
      this.#waiting.set(user, { inputs: [input], timer: timer.unref() })
    }
    return added
  }

  answered({ user, seq, loss, output }: InputsResult): void {
    const waiting = this.#waiting.get(user)
    if (waiting === undefined) return
    const accepts = this.#checks.acceptance.judgeRawOutput(seq, output)
    const answerBytes = (output?.length ?? 0) / waiting.inputs.length
    this.#settle(user, ({ isFrames }) => {
      const isAccepted = loss === undefined && (isFrames ? accepts.frames : accepts.others)
      return { kind: isAccepted ? 'accepted' : 'refused', seq, answerBytes }
    })
  }

  #settle(user: PublicKey, judge: (input: WaitingInput) => Verdict): void {
    const waiting = this.#waiting.get(user)
    this.#waiting.delete(user)
    clearTimeout(waiting?.timer)
    for (const input of waiting?.inputs ?? []) input.settle(judge(input))
  }
}
