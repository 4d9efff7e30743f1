/**
 * Finds the outcomes of batches that the deduplication log no longer covers, and answers inquiries by id alone, which
 * validators need in order to sign a proof of no effect.
 *
 * If the service cannot tell what became of a batch, this searches the stored ledgers (`OldBatches`). The service then
 * follows the batch from the status that was found.
 */

import { openBatch } from '../../../base/codec/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { loggedIdOf } from '../../../consensus/dedup-log.ts'
import type { IdempotentBatch } from '../../../engine/api/data.ts'
import type { Engine } from '../../../engine/api/engine.ts'
import type { Outcome, Submission } from '../types.ts'
import { NOT_FETCHED_YET } from './ledger-results.ts'
import type { OldBatches } from './old-batches.ts'
import type { Inquiry, RequestService } from './request-service.ts'

const SEARCHING: Outcome = {
  status: 'unknown',
  code: 'busy',
  reason: 'this node is busy looking for other old requests: ask again soon'
}

/** True if the deduplication log does not reach back to the batch, so that only the stored ledgers can tell. */
export const isTooOldToTell = (outcome: Outcome): boolean =>
  outcome.status === 'unknown' && outcome.code === 'forgotten' && outcome.seq === undefined

export class Outcomes {
  private readonly service: RequestService
  private readonly engine: Pick<Engine, 'findBatch'>
  private readonly old: Pick<OldBatches, 'find'>

  constructor(service: RequestService, engine: Pick<Engine, 'findBatch'>, old: Pick<OldBatches, 'find'>) {
    this.service = service
    this.engine = engine
    this.old = old
  }

  async search(submission: Submission): Promise<Outcome> {
    const { id, batch } = openBatch(submission.user, submission.content, submission.signature)
    const idempotent = batch.claim !== undefined && { idempotent: { id, nonce: batch.nonce } }
    return await this.#search(submission, { id: loggedIdOf({ id, batch }), ...idempotent }, batch.expiryMs)
  }

  /** Queues nothing. Resolves with null while a ledger may still take the batch. */
  async inquire(id: Hash, expiryMs: number, origin: string, signal: AbortSignal): Promise<Outcome | null> {
    const batchStatus = this.engine.findBatch(id, expiryMs)
    if (batchStatus.status === 'open') return null
    const inquiry = { origin, signal }
    return await (batchStatus.status === 'unknown'
      ? this.#search(inquiry, { id }, expiryMs)
      : this.service.follow({ ...batchStatus, id }, inquiry))
  }

  async #search(
    caller: Submission | Inquiry,
    names: { id: Hash; idempotent?: IdempotentBatch },
    expiryMs: number
  ): Promise<Outcome> {
    const batchStatus = await this.old.find(names.id, expiryMs, caller.origin)
    if (batchStatus === 'awaited') return NOT_FETCHED_YET
    return batchStatus === 'busy' ? SEARCHING : await this.service.follow({ ...batchStatus, ...names }, caller)
  }
}
