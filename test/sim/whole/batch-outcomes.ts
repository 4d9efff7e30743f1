import { isDeepStrictEqual } from 'node:util'
import type { Hash, RequestAnswer } from '../../../src/base/model/index.ts'
import type { BatchInput } from '../../../src/consensus/request-batches.ts'
import { RecordedAnswers } from '../../../src/engine/run/ledger-requests.ts'
import type { Outcome } from '../../../src/users/requests/types.ts'
import { isMarked } from './load-profile.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'

/** Only these excuse a missing receipt. The milestones must suffice on every node, whatever it has skipped. */
const EXCUSES = /stopping|no longer kept|cannot read its ledgers/
/** An outcome is overdue after this many further ledgers. */
const OUTCOME_LEDGERS = 2

interface Told {
  node: WholeNode
  id: Hash
  outcome: Outcome
  seq: number
}

const textsOf = (answers: (RequestAnswer | null)[]) =>
  answers.map((answer) => answer && `${answer.kind} ${Buffer.from(answer.payload)}`)

/** Waits at the nodes for the outcomes of batches, and compares each with the agreed chain. */
export class BatchOutcomes {
  readonly #stage: Stage
  /** An early answer comes before the ledger that it is checked against. */
  #unchecked: Told[] = []
  readonly #waiters = new Set<{ node: WholeNode; life: number; id: Hash }>()

  constructor(stage: Stage) {
    this.#stage = stage
  }

  get #hasRetries(): boolean {
    return isMarked(this.#stage.profile)
  }

  /** Says which outcome is overdue after the faults, or null. A retry must not lose those who wait. */
  get open(): string | null {
    const { checks } = this.#stage
    for (const waiter of this.#waiters) {
      const { node, life, id } = waiter
      const seq = checks.retries.settledIn(id)
      if (!node.isUp || node.lives !== life) this.#waiters.delete(waiter)
      else if (seq !== undefined && seq < checks.newest - OUTCOME_LEDGERS)
        return `${node.name} gives no outcome of batch ${id}, which ledger ${seq} has settled`
    }
    return null
  }

  /** Half of the batches want receipts. */
  await(node: WholeNode, { id, user, content, batch: { signature, claim } }: BatchInput): void {
    const submission = { user, content, signature, wantsReceipts: id < '8', origin: 'origin' }
    node.run(() => {
      const outcome = node.node?.requests.submit({ ...submission, signal: new AbortController().signal })
      const waiter = { node, life: node.lives, id: claim ?? id }
      if (this.#hasRetries) this.#waiters.add(waiter)
      void outcome?.then((end) => {
        this.#waiters.delete(waiter)
        this.#hear(node, waiter.id, end)
      })
    })
  }

  #hear(node: WholeNode, id: Hash, outcome: Outcome): void {
    const { checks, marks } = this.#stage
    if (outcome.status === 'refused' || outcome.status === 'unknown' || this.#stage.isLiar(node)) return
    const { seq = null } = outcome
    // After a retry, the outcome names another ledger than the one that took the batch.
    if (seq === null || !this.#hasRetries) checks.fateTold(node, id, seq)
    else checks.retries.told(node.name, id, seq)
    if (outcome.status === 'answered') {
      marks.add(outcome.proof === undefined ? 'batch answered' : 'batch answered with receipts')
      if (!EXCUSES.test(outcome.noProof ?? 'stopping')) checks.fail('batch', `${node.name}: ${outcome.noProof}`)
    }
    if (seq !== null) this.#unchecked.push({ node, id, outcome, seq })
    for (const told of this.#unchecked) if (checks.chain.has(told.seq + 1)) this.#check(told)
    this.#unchecked = this.#unchecked.filter((told) => !checks.chain.has(told.seq + 1))
  }

  #check({ node, id, outcome, seq }: Told): void {
    const { checks } = this.#stage
    const agreed = checks.chain.get(seq + 1)?.header.result.status
    const told = outcome.status === 'answered' ? 'ok' : outcome.code
    if (told !== agreed) checks.fail('batch', `${node.name} says that ledger ${seq} was ${told}, and it was ${agreed}`)
    const [ledger, outputs] = [checks.chain.get(seq), checks.outputsAfter(seq)]
    if (outcome.status !== 'answered' || ledger === undefined || outputs === undefined) return
    const recorded = RecordedAnswers.open(ledger, checks.config, outputs)
    const place = recorded?.batches.get(id)
    if (!recorded || !place || !isDeepStrictEqual(textsOf(recorded.answersOf(place)), textsOf(outcome.answers)))
      checks.fail('false-output', `${node.name} gives answers of ledger ${seq} that were not agreed`)
  }
}
