import { openBatch } from '../../codec/index.js'
import { loggedIdOf } from '../../consensus/dedup-log.js'
import type { Hash } from '../../model/index.js'
import type { BatchIntake, IdempotentBatch, OfferResult } from '../../replication/inputs/batch-intake.js'
import type { Outcome, Requests, Submission } from '../../users/requests/types.js'
import type { OldBatches } from './old-batches.js'
import type { RequestService } from './request-service.js'

export type OutcomeIntake = Pick<BatchIntake, 'offer' | 'events' | 'statusOf'>

const SEARCHING: Outcome = {
  status: 'unknown',
  code: 'busy',
  reason: 'this node is busy looking for other old requests: ask again soon'
}

/** Gives the outcome of any batch that the node's ledgers can tell, however old it is, and also by its id alone. */
export class Outcomes implements Requests {
  readonly service: RequestService
  /** The fates that were found outside the log, by the content of the submission that they were found for. */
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
    const fate = this.intake.statusOf(id, expiryMs)
    if (fate.status === 'open') return null
    const nothing = new Uint8Array()
    const inquiry = { user: '', content: nothing, signature: nothing, wantsReceipts: false, origin, signal }
    return await (fate.status === 'unknown'
      ? this.#search(inquiry, { id }, expiryMs)
      : this.#follow(inquiry, { ...fate, id }))
  }

  debugCollections(): Record<string, unknown> {
    return this.service.debugCollections()
  }

  async #search(
    submission: Submission,
    names: { id: Hash; idempotent?: IdempotentBatch },
    expiryMs: number
  ): Promise<Outcome> {
    const fate = await this.old.find(names.id, expiryMs, submission.origin)
    return fate === 'busy' ? SEARCHING : await this.#follow(submission, { ...fate, ...names })
  }

  #follow(submission: Submission, fate: OfferResult): Promise<Outcome> {
    const content = submission.content.subarray()
    this.#found.set(content, fate)
    return this.service.submit({ ...submission, content })
  }
}
