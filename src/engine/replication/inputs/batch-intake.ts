/**
 * Admits batches of signed requests to this node's input queue, and reports what becomes of each. A batch is signed by
 * its user, has an expiry time, and may be sent to any node any number of times. protocols/requests.md has the rules.
 *
 * Ledgers include a batch at most once, by means of the deduplication log. The log knows a plain batch by its id. It
 * knows an idempotent batch by its deduplication key (`claim`), which several different batches may share, so that only
 * one of them runs. All ids in this file's results and events are those of the log.
 * - `offer` reveals a batch's status only after it has verified the signature.
 * - A batch is queued once, however often it is offered while it waits.
 * - Each queued batch ends with exactly one event: `taken`, `expired` or `dropped`.
 *
 * For example, a client loses its connection and resends a batch to this node. If ledger 7 has included it meanwhile,
 * `offer` returns `taken` with that number, and `RequestService` looks the answers up. Nothing runs again.
 */

import type { Logger } from 'pino'
import { CodecError, openBatch, REQUEST_BATCH } from '../../../base/codec/index.ts'
import type { BatchOffer, Hash, Input, Ledger } from '../../../base/model/index.ts'
import { isBatch } from '../../../base/model/inputs/index.ts'
import { BEING_UPGRADED } from '../../../base/model/wire.ts'
import { Emitter } from '../../../base/util/collections/index.ts'
import { addressGroupOf } from '../../../base/util/rates/address.ts'
import { OriginShares } from '../../../base/util/rates/origin-shares.ts'
import { coversExpiry, type DedupLog, findTaken, knowsLiveBatches, loggedIdOf } from '../../../consensus/dedup-log.ts'
import { type BatchInput, findObstacle } from '../../../consensus/request-batches.ts'
import type { BatchEvents, BatchStatus, Clock, OfferResult, RefusalCode } from '../../api/data.ts'
import { type DropCause, type InputOutcome, STOPPING } from '../../mempool/input-outcomes.ts'
import { DEFAULT_PENDING_LIMITS } from '../../mempool/limits.ts'
import { type Charge, LoadShedder } from '../../mempool/load-shedder.ts'
import type { PendingInputs } from '../../mempool/pending-inputs.ts'

/** A batch that expires too late for this many ledgers is dropped: this node's clock is then ahead of the network's. */
const PREMATURE_LEDGERS = 16

const OVERLOADED = 'the network is overloaded, and the request was not run: send it again in a few seconds'

/** Batches leave a quarter of the node's queue to other inputs. */
const QUEUE_SHARE = 0.75

export interface BatchIntakeOptions {
  clock?: Clock | undefined
  networkId: Hash
  pending: PendingInputs
  /** The last ledger at the start. */
  tip: { seq: number; timeMs: number }
  isBeingUpgraded: () => boolean
  /** The largest input that this node takes. */
  inputBytes: () => number
  onQueued: () => void
  log: Logger
}

/** The parts that are built after the intake. */
export interface BatchPartners {
  /** Its tip is ahead of the store while a ledger is being written. */
  driver: { readonly tip: { taken: DedupLog; timeMs: number } }
  proofs: { isAuthentic(input: BatchInput, isVerified: boolean): boolean }
}

interface Waiting {
  origin: string
  /** The last ledger when it came. */
  sinceSeq: number
  charge: Charge
}

export class BatchIntake {
  readonly events = new Emitter<BatchEvents>((err, name) =>
    this.#options.log.error({ err }, `a listener for ${name} batches failed`)
  )
  readonly #options: BatchIntakeOptions
  readonly #waiting = new Map<Hash, Waiting>()
  readonly #batches = new OriginShares(() => QUEUE_SHARE * DEFAULT_PENDING_LIMITS.inputs)
  readonly #bytes = new OriginShares(() => QUEUE_SHARE * DEFAULT_PENDING_LIMITS.bytes)
  readonly #shedder: LoadShedder
  #partners!: BatchPartners
  /** The last stored ledger. */
  #last: { seq: number; timeMs: number }
  /** The log ids of the batches that wait here and that the last ledger has included. */
  #justTaken: ReadonlySet<Hash> = new Set()

  constructor(options: BatchIntakeOptions) {
    this.#options = options
    this.#shedder = new LoadShedder(options.pending.costs, options.pending.time)
    this.#last = { seq: options.tip.seq, timeMs: options.tip.timeMs }
    options.pending.watchers.add('batch', {
      findOutcome: (input) => this.#findOutcome(input),
      onOutcome: (input, outcome) => this.#settle(input, outcome)
    })
  }

  /** Must be called before the first batch and the first ledger. */
  connect(partners: BatchPartners): void {
    this.#partners = partners
  }

  /** The likely time of the next ledger, from which a batch's life counts. The last ledger's time may be long past. */
  get nowMs(): number {
    return Math.max(this.#last.timeMs + 1, (this.#options.clock ?? Date).now())
  }

  /**
   * Checks a batch, and queues it if it is new. `content` and `signature` are kept without a copy. Every result other
   * than a refusal implies that the signature is valid.
   */
  offer(offer: BatchOffer): OfferResult {
    const { user, content, signature, origin: address, isOneTime = false, isVerified = false } = offer
    const origin = addressGroupOf(address)
    let input: BatchInput
    try {
      input = openBatch(user, content, signature)
    } catch (error) {
      if (error instanceof CodecError) return refuse('malformed', error.message)
      throw error
    }
    const { batch } = input
    const id = loggedIdOf(input)
    const queued: OfferResult = { status: 'queued', id }
    if (batch.claim !== undefined) queued.idempotent = { id: input.id, nonce: batch.nonce }
    const { networkId } = this.#options
    if (batch.networkId !== networkId) {
      return refuse('other_network', `the batch is signed for the network ${batch.networkId}, and this is ${networkId}`)
    }
    const known = this.statusOf(id, batch.expiryMs)
    const isOver = known.status === 'taken' || batch.expiryMs <= this.#last.timeMs
    const isNew = !isOver && !this.#waiting.has(id)
    const refusal = isNew ? this.#checkAdmission(input, origin) : null
    if (refusal !== null) return refusal
    if (!this.#partners.proofs.isAuthentic(input, isVerified)) {
      return refuse('bad_signature', `the signature does not match the user ${user} and these bytes`)
    }
    if (isNew) {
      const objection = offer.admit?.()
      if (objection) return { status: 'refused', ...objection }
      this.#options.pending.costs.arrived(user, address)
      return this.#queue(input, origin, isOneTime) ?? queued
    }
    return known.status === 'open' ? queued : { ...queued, ...known }
  }

  /** Looks a batch up in the stored ledgers. The answer `expired` holds only if `expiryMs` is really the batch's. */
  statusOf(id: Hash, expiryMs: number): BatchStatus {
    const { taken } = this.#partners.driver.tip
    const seq = findTaken(taken, id)
    if (seq !== undefined) return seq <= this.#last.seq ? { status: 'taken', seq } : { status: 'open' }
    if (!coversExpiry(taken, expiryMs)) return { status: 'unknown' }
    return { status: expiryMs <= this.#last.timeMs ? 'expired' : 'open' }
  }

  /** Call this before `PendingInputs` hears of the ledger. */
  ledgerClosed({ header: { seq, timeMs }, inputs }: Ledger): void {
    this.#last = { seq, timeMs }
    this.#shedder.ledgerClosed()
    this.#justTaken = new Set(
      inputs
        .filter(isBatch)
        .map(loggedIdOf)
        .filter((id) => this.#waiting.has(id))
    )
  }

  #checkAdmission(input: BatchInput, origin: string): OfferResult | null {
    const { networkId, pending, isBeingUpgraded, inputBytes } = this.#options
    const { taken, timeMs } = this.#partners.driver.tip
    const { length } = input.content
    if (isBeingUpgraded()) return refuse('catching_up', BEING_UPGRADED)
    if (pending.isClosed) return refuse('stopping', 'the node is stopping: send the batch to another node')
    if (length > inputBytes()) return refuse('too_large', `a batch may have at most ${inputBytes()} bytes`)
    // While the first ledger after a halt is being stored, the log has already forgotten what has expired by its time.
    if (!knowsLiveBatches({ taken, timeMs: input.batch.expiryMs > timeMs ? timeMs : this.#last.timeMs })) {
      return refuse('catching_up', 'this node is still catching up: try again, or ask another node')
    }
    // The validators' clocks may be the slow ones. A batch that is valid by this machine's then waits for their time.
    const nowMs = Math.max(this.nowMs, Date.now())
    if (findObstacle({ networkId, taken }, nowMs, input) === 'premature') {
      const reason = `a batch may expire at most ${REQUEST_BATCH.lifeMs} ms from now, and it is ${nowMs} here: check the clock`
      return refuse('expiry_too_far', reason)
    }
    return this.#batches.headroom(origin) > 0 && this.#bytes.headroom(origin) >= length
      ? null
      : refuse('busy', 'too many requests from this address wait at this node: wait for answers')
  }

  #queue(input: BatchInput, origin: string, isOneTime: boolean): OfferResult | null {
    const { kind, user, id, content, batch } = input
    const pending = { kind, user, ordinal: 0, id, content, batch, account: isOneTime ? origin : user }
    const admission = this.#shedder.admit(input, origin)
    if (!('charge' in admission)) return { status: 'refused', code: 'busy', reason: OVERLOADED, ...admission }
    const { charge } = admission
    const added = this.#options.pending.addInput(pending, null)
    if (!added.taken) {
      this.#shedder.release(charge)
      return refuse('busy', added.reason)
    }
    this.#waiting.set(loggedIdOf(input), { origin, sinceSeq: this.#last.seq, charge })
    this.#batches.add(origin, 1)
    this.#bytes.add(origin, content.length)
    this.#options.onQueued()
    return null
  }

  #findOutcome(input: Input<'batch'>): InputOutcome | null {
    const id = loggedIdOf(input)
    const waiting = this.#waiting.get(id)
    const { seq, timeMs } = this.#last
    const { expiryMs } = input.batch
    if (waiting === undefined) return null
    // The queue matches batches by their own id, so it would miss another batch with the same deduplication key.
    if (this.#justTaken.has(id)) return { status: 'taken' }
    if (expiryMs <= timeMs) return { status: 'expired', cause: 'life' }
    const isPremature = expiryMs > timeMs + REQUEST_BATCH.lifeMs && seq >= waiting.sinceSeq + PREMATURE_LEDGERS
    return isPremature ? { status: 'dropped', cause: 'premature' } : null
  }

  #settle(input: Input<'batch'>, outcome: InputOutcome): void {
    const id = loggedIdOf(input)
    const waiting = this.#waiting.get(id)
    if (waiting === undefined) return
    this.#waiting.delete(id)
    this.#shedder.release(waiting.charge)
    this.#batches.add(waiting.origin, -1)
    this.#bytes.add(waiting.origin, -input.content.length)
    if (outcome.status === 'taken') this.events.emit('taken', { id, seq: this.#last.seq })
    else if (outcome.status === 'expired') this.events.emit('expired', { id })
    else this.events.emit('dropped', { id, reason: this.#reasonOf(outcome.cause) })
  }

  #reasonOf(cause: DropCause): string {
    switch (cause) {
      case 'stopping':
        return STOPPING
      case 'too-large':
        return 'the batch is larger than this node takes now'
      case 'premature':
        return `the batch expires more than ${REQUEST_BATCH.lifeMs} ms after the ledgers' time, ${this.#last.timeMs}`
    }
  }
}

function refuse(code: RefusalCode, reason: string): OfferResult {
  return { status: 'refused', code, reason }
}
