/** Applies the `RefusalBudget` to both kinds of input: batches of signed requests, and unsigned inputs. */

import { decodeRequestBatch, REQUEST_BATCH } from '../../../base/codec/request-batch.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import type { InputsResult } from '../../../engine/api/data.ts'
import type { Engine } from '../../../engine/api/engine.ts'
import { judgeAnswer } from '../../server/recent-calls.ts'
import type { Outcome, Submission } from '../types.ts'
import type { RefusalBudget, Settle, Verdict } from './refusal-budget.ts'

const NOT_STORED: Verdict = { kind: 'not-stored' }

function verdictOf(outcome: Outcome): Verdict {
  if (outcome.status === 'answered') {
    const { answers, seq } = outcome
    if (answers.some((each) => judgeAnswer(each?.payload, each?.kind) === 'ok'))
      return { kind: 'accepted', seq, answerBytes: answers[0]?.payload.length ?? 0 }
    // The raw requests of a batch share one answer.
    const payloads = new Set(answers.map((each) => each?.payload))
    return { kind: 'refused', seq, answerBytes: [...payloads].reduce((sum, each) => sum + (each?.length ?? 0), 0) }
  }
  // An idempotent batch that has lost to another with its key is refused after it was queued.
  if (outcome.status === 'refused' || outcome.code === 'expired') return NOT_STORED
  return { kind: outcome.code === 'answers_dropped' ? 'accepted' : 'refused', seq: outcome.seq, answerBytes: 0 }
}

/** The budget is asked only about a new batch with a valid signature, so resends and forgeries change nothing in it. */
export async function submitWithin(
  budget: RefusalBudget,
  submission: Submission,
  submit: (submission: Submission) => Promise<Outcome>
): Promise<Outcome> {
  const { user, origin: address, isOneTime, content } = submission
  let settle: Settle | undefined
  const admit: Submission['admit'] = () => {
    const messages = () => decodeRequestBatch(content).messages
    const admission = budget.admit({ user, address, isOneTime, bytes: content.length, messages })
    if (typeof admission !== 'function') return admission
    settle = admission
    return null
  }
  const outcome = await submit({ ...submission, admit })
  settle?.(verdictOf(outcome))
  return outcome
}

/** Unsigned inputs have no answers of their own, so the next result of a user decides on all of its inputs that wait. */
export class BudgetedInputs {
  readonly #budget: RefusalBudget
  readonly #engine: Pick<Engine, 'submitInput'>
  readonly #waiting = new Map<PublicKey, { settles: Settle[]; timer: NodeJS.Timeout }>()

  constructor(budget: RefusalBudget, engine: Pick<Engine, 'submitInput'>) {
    this.#budget = budget
    this.#engine = engine
  }

  readonly submit: Engine['submitInput'] = (sender, content) => {
    const { user, address = '' } = sender
    const admission = this.#budget.admit({ user, address, bytes: content.length, messages: () => [content] })
    if (typeof admission !== 'function') return { taken: false, reason: admission.reason }
    const added = this.#engine.submitInput(sender, content)
    if (!added.taken) admission(NOT_STORED)
    else if (this.#waiting.has(user)) this.#waiting.get(user)?.settles.push(admission)
    else {
      // An input that is dropped, or whose ledger this node skips, gets no result.
      const timer = setTimeout(() => this.#settle(user, { kind: 'refused', answerBytes: 0 }), REQUEST_BATCH.lifeMs)
      this.#waiting.set(user, { settles: [admission], timer: timer.unref() })
    }
    return added
  }

  answered({ user, seq, loss, output }: InputsResult): void {
    const waiting = this.#waiting.get(user)
    if (waiting === undefined) return
    const kind = loss === undefined && judgeAnswer(output) === 'ok' ? 'accepted' : 'refused'
    this.#settle(user, { kind, seq, answerBytes: (output?.length ?? 0) / waiting.settles.length })
  }

  #settle(user: PublicKey, verdict: Verdict): void {
    const waiting = this.#waiting.get(user)
    this.#waiting.delete(user)
    clearTimeout(waiting?.timer)
    for (const settle of waiting?.settles ?? []) settle(verdict)
  }
}
