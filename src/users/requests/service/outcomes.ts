/**
 * Extends `RequestService` to batches that the deduplication log no longer covers, and to inquiries by id alone, which
 * validators need in order to sign a proof of no effect.
 *
 * If the service cannot tell what became of a batch, this searches the stored ledgers (`OldBatches`). It then submits
 * the batch to the service again, with an intake that returns the status found instead of queueing anything.
 */

import { openBatch } from '../../../base/codec/index.js'
import type { Hash } from '../../../base/model/index.js'
import { loggedIdOf } from '../../../consensus/dedup-log.js'
import type { BatchIntake, IdempotentBatch, OfferResult } from '../../../engine/replication/inputs/batch-intake.js'
import type { Outcome, Requests, Submission } from '../types.js'
import type { OldBatches } from './old-batches.js'
import type { RequestService } from './request-service.js'

export type OutcomeIntake = Pick<BatchIntake, 'offer' | 'events' | 'statusOf'>

const SEARCHING: Outcome = {
  status: 'unknown',
  code: 'busy',
  reason: 'this node is busy looking for other old requests: ask again soon'
}

export class Outcomes implements Requests {
  readonly service: RequestService
  /** The statuses that replace the intake's answer, keyed by the identity of the submission's content array. */
  readonly #found = new WeakMap<Uint8Array, OfferResult>()

  /** @param createService makes the service that follows a batch from its ledger to its answers */
  constructor(
    private readonly intake: OutcomeIntake,
    private readonly old: Pick<OldBatches, 'find'>,
    createService: (intake: Pick<BatchIntake, 'offer' | 'events'>) => RequestService
  ) {
    this.service = createService({
      events: intake.events,
      offer: (user, content, ...rest) => this.#found.get(content) ?? intake.offer(user, content, ...rest)
    })
  }

  async submit(submission: Submission): Promise<Outcome> {
    const outcome = await this.service.submit(submission)
    if (outcome.status !== 'unknown' || outcome.code !== 'forgotten' || outcome.seq !== undefined) return outcome
    const { id, batch } = openBatch(submission.user, submission.content, submission.signature)
    const idempotent = batch.claim !== undefined && { idempotent: { id, nonce: batch.nonce } }
    return await this.#search(submission, { id: loggedIdOf({ id, batch }), ...idempotent }, batch.expiryMs)
  }

  /** Queues nothing. Resolves with null while a ledger may still take the batch. */
  async inquire(id: Hash, expiryMs: number, origin: string, signal: AbortSignal): Promise<Outcome | null> {
    const batchStatus = this.intake.statusOf(id, expiryMs)
    if (batchStatus.status === 'open') return null
    const nothing = new Uint8Array()
    const inquiry = { user: '', content: nothing, signature: nothing, wantsReceipts: false, origin, signal }
    return await (batchStatus.status === 'unknown'
      ? this.#search(inquiry, { id }, expiryMs)
      : this.#follow(inquiry, { ...batchStatus, id }))
  }

  debugCollections(): Record<string, unknown> {
    return this.service.debugCollections()
  }

  async #search(
    submission: Submission,
    names: { id: Hash; idempotent?: IdempotentBatch },
    expiryMs: number
  ): Promise<Outcome> {
    const batchStatus = await this.old.find(names.id, expiryMs, submission.origin)
    return batchStatus === 'busy' ? SEARCHING : await this.#follow(submission, { ...batchStatus, ...names })
  }

  #follow(submission: Submission, batchStatus: OfferResult): Promise<Outcome> {
    // A new view of the same bytes gives this submission its own key in `#found`.
    const content = submission.content.subarray()
    this.#found.set(content, batchStatus)
    return this.service.submit({ ...submission, content })
  }
}
