/**
 * Refuses signed requests while more work waits at this node than the network can do in a few seconds. A longer queue
 * would add no throughput. It would only delay every answer, until requests expire after their users have waited in vain.
 *
 * - Each waiting batch is charged its expected time, in the contract and in the node itself.
 * - Each pool of `CostBook` has a queue of its own, so slow requests never get quick ones refused.
 * - The charges follow the estimates. A burst that came before its cost was known would otherwise count as nothing.
 * - One address may fill only four fifths of a queue, and less when others wait too.
 * - A refusal must not reorder a user's requests. A client may have sent later batches before it hears of the refusal,
 *   so those are refused too.
 *
 * See "Load" in protocols/retries.md.
 */

import type { Input, PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import type { CostBook, Pool } from '../../base/util/rates/cost-book.ts'
import { OriginShares } from '../../base/util/rates/origin-shares.ts'
import type { LedgerTime } from './ledger-time.ts'

/** An address may hold this many times what is still free. Alone, it reaches that bound at four fifths of a queue. */
const ORIGIN_FACTOR = 4
/** Half of the queue has drained by then, so the network does not run idle while its users back off. */
const RETRY_AFTER_MS = 3000
/** Charges are multiples of this power of two, so that their sums are exact and return to 0. */
const STEP_MS = 1 / 1024
const REFUSED_USERS = 65_536

/** What a waiting batch has added to its queue. */
export interface Charge {
  readonly user: PublicKey
  readonly requests: number
  readonly origin: string
  pool: Pool
  ms: number
}

export type Admission = { charge: Charge } | { retryAfterMs: number }

export class LoadShedder {
  readonly #costs: Pick<CostBook, 'sustained'>
  readonly #time: Pick<LedgerTime, 'queueMs' | 'ownMsBeside'>
  #queues = this.#createQueues()
  /** The waiting batches, oldest first. The queues hold the sums of their times. */
  readonly #charges = new Set<Charge>()
  #isOutdated = false
  /** The earliest refused batch of each user. */
  readonly #refused = new BoundedMap<PublicKey, { nonce: string; untilMs: number }>(REFUSED_USERS)

  constructor(costs: Pick<CostBook, 'sustained'>, time: Pick<LedgerTime, 'queueMs' | 'ownMsBeside'>) {
    this.#costs = costs
    this.#time = time
  }

  /** Charges a batch whose signature is valid, or refuses it. Each charge must be released. */
  admit({ user, batch }: Pick<Input<'batch'>, 'user' | 'batch'>, origin: string): Admission {
    const nowMs = performance.now()
    const earlier = this.#refused.get(user)
    if (earlier !== undefined && nowMs < earlier.untilMs && batch.nonce > earlier.nonce)
      return { retryAfterMs: RETRY_AFTER_MS }
    this.#refused.delete(user)

    if (this.#isOutdated) this.#chargeAnew()
    const charge: Charge = { user, requests: batch.requests, origin, pool: 'new', ms: 0 }
    if (!this.#charge(charge)) {
      this.#refused.set(user, { nonce: batch.nonce, untilMs: nowMs + RETRY_AFTER_MS })
      return { retryAfterMs: RETRY_AFTER_MS }
    }
    this.#charges.add(charge)
    return { charge }
  }

  release(charge: Charge): void {
    this.#charges.delete(charge)
    this.#queues[charge.pool].add(charge.origin, -charge.ms)
  }

  /** The estimates may have changed. The next admission first charges the waiting batches anew. */
  ledgerClosed(): void {
    this.#isOutdated = true
  }

  #createQueues(): Record<Pool, OriginShares> {
    const create = () => new OriginShares(() => this.#time.queueMs, ORIGIN_FACTOR)
    return { known: create(), new: create(), slow: create() }
  }

  #chargeAnew(): void {
    this.#isOutdated = false
    this.#queues = this.#createQueues()
    for (const charge of this.#charges) this.#charge(charge)
  }

  /** Sets the pool and time of a charge, and adds it to that queue. If there is no room, it sets 0 and returns false. */
  #charge(charge: Charge): boolean {
    const { pool, ms } = this.#costs.sustained(charge.user)
    const ownMs = this.#time.ownMsBeside(ms)
    const queue = this.#queues[pool]
    // A charge raises what the address holds, and lowers its bound too.
    const leftMs = queue.headroom(charge.origin) / (1 + ORIGIN_FACTOR)
    const hasRoom = leftMs >= 1
    // The cap keeps one huge batch from closing the queue to others.
    const chargeMs = hasRoom ? Math.min(ms * charge.requests, Math.max(leftMs, ms)) + ownMs : 0
    charge.pool = pool
    charge.ms = Math.round(chargeMs / STEP_MS) * STEP_MS
    queue.add(charge.origin, charge.ms)
    return hasRoom
  }
}
