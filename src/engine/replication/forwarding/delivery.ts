/**
 * Gets one forward to a validator that will propose it. `Forwarder` creates a delivery for each forward, and stops it
 * when ledgers have included the inputs or the forward has expired.
 *
 * A validator that has accepted the forward is a carrier. It may crash or censor, so if three ledgers close without
 * progress, the number of carriers is doubled, and so is the wait. Duplicates are safe, because ledgers include each
 * input only once.
 */

import type { Logger } from 'pino'
import type { PublicKey } from '../../../base/model/index.ts'
import { backoffAfter } from '../../../base/util/pause.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import type { Forward } from '../driver/forward-book.ts'
import type { ValidatorChoice } from './validator-choice.ts'
import type { ForwardAnswer } from './wire.ts'

/** A signed forward that ledgers may still take. */
export type OutgoingForward = Pick<Forward, 'hash' | 'part' | 'untilSeq'>

export interface DeliveryOptions {
  log: Logger
  /** Ranks the validators, and learns how each has dealt with the forward. */
  choice: ValidatorChoice
  /** Hands a forward over; rejects when no answer comes. */
  send: (validator: PublicKey, forward: OutgoingForward, signal: AbortSignal) => Promise<ForwardAnswer>
}

/** The backoff before retrying validators that refused or timed out. It doubles with each retry. */
const BACKOFF = { firstMs: 250, mostMs: 4000 }
/** After this many ledgers without progress, twice as many validators get the forward. The wait then doubles. */
const WAIT_LEDGERS = 3

export class Delivery {
  readonly #options: DeliveryOptions
  readonly #forward: OutgoingForward
  readonly #stopping = new AbortController()
  /** The validators that hold the forward, each with the seq at which it last showed progress. */
  readonly #carriers = new Map<PublicKey, number>()
  /** The validators that refused or timed out. */
  readonly #tried = new Set<PublicKey>()
  #running: Promise<void> | null = null
  /** How many validators should hold the forward. */
  #wanted = 1
  #retries = 0
  #timer: NodeJS.Timeout | null = null
  #waitLedgers = WAIT_LEDGERS
  /** The ledger at which the number of carriers is doubled, unless there is progress before. */
  #escalateAtSeq: number
  #seq: number
  #quietSeconds = 0

  /** @param seq the last ledger */
  constructor(forward: OutgoingForward, seq: number, options: DeliveryOptions) {
    this.#forward = forward
    this.#options = options
    this.#seq = seq
    this.#escalateAtSeq = seq + WAIT_LEDGERS
    this.#push()
  }

  /** A validator has become reachable. */
  validatorFound(validator: PublicKey): void {
    this.#tried.delete(validator)
    this.#push()
  }

  /** A validator has disconnected, and may have lost the forward. */
  validatorLost(validator: PublicKey): void {
    this.#tried.delete(validator)
    if (this.#carriers.delete(validator)) this.#push()
  }

  /**
   * Called when ledger `seq` has closed and the forward is still needed. `unl` decides the next ledger.
   *
   * @param isProposed the ledger shows that somebody proposes it
   */
  ledgerClosed(seq: number, unl: readonly PublicKey[], isProposed: boolean): void {
    this.#seq = seq
    this.#quietSeconds = 0
    for (const [carrier, since] of this.#carriers) {
      if (!unl.includes(carrier)) this.#carriers.delete(carrier)
      else if (isProposed) this.#carriers.set(carrier, seq)
      else if (seq === since + WAIT_LEDGERS) this.#noteIdle(carrier)
    }
    // A validator is judged only by the ledgers that closed after it received the forward.
    if (this.#carriers.size === 0 || isProposed) this.#escalateAtSeq = seq + this.#waitLedgers
    else if (seq >= this.#escalateAtSeq) {
      this.#wanted = 2 * this.#carriers.size
      this.#waitLedgers *= 2
      this.#escalateAtSeq = seq + this.#waitLedgers
    }
    this.#push()
  }

  /**
   * A second has passed in which no ledger was under way. An honest carrier starts one immediately, so these seconds
   * count like ledgers without progress.
   */
  noteQuietSecond(): void {
    this.#quietSeconds = this.#carriers.size === 0 ? 0 : this.#quietSeconds + 1
    if (this.#quietSeconds < WAIT_LEDGERS) return
    this.#quietSeconds = 0
    for (const carrier of this.#carriers.keys()) this.#noteIdle(carrier)
    this.#wanted = 2 * this.#carriers.size
    this.#push()
  }

  /** Cancels the delivery. */
  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the forward needs no validator any more'))
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    await this.#running
  }

  #push(): void {
    if (this.#stopping.signal.aborted || this.#running !== null || this.#carriers.size >= this.#wanted) return
    this.#running = this.#deliver().finally(() => {
      this.#running = null
      if (this.#carriers.size < this.#wanted) this.#retryLater()
    })
  }

  async #deliver(): Promise<void> {
    const { choice, log } = this.#options
    const { signal } = this.#stopping
    while (!signal.aborted && this.#carriers.size < this.#wanted) {
      const target = choice.ordered(this.#seq).find((key) => !this.#carriers.has(key) && !this.#tried.has(key))
      if (target === undefined) return
      const { verdict, reason } = await this.#offer(target)
      if (signal.aborted) return
      if (verdict === 'refused') {
        this.#tried.add(target)
        choice.noteRefused(target)
        log.debug(`validator ${target} does not take inputs of users of this node: ${reason}`)
        continue
      }
      this.#carriers.set(target, this.#seq)
      this.#retries = 0
      if (choice.noteTaken(target))
        log.info({ validator: target }, 'a validator accepts the inputs that this node forwards')
    }
  }

  async #offer(target: PublicKey): Promise<ForwardAnswer> {
    try {
      return await this.#options.send(target, this.#forward, this.#stopping.signal)
    } catch (error) {
      if (!this.#stopping.signal.aborted) this.#options.choice.noteSilent(target)
      return { verdict: 'refused', reason: messageOf(error) }
    }
  }

  /** The validator has held the forward for several ledgers, with no sign that it was proposed. */
  #noteIdle(validator: PublicKey): void {
    if (!this.#options.choice.noteIdle(validator, this.#seq)) return
    this.#options.log.info(
      { validator },
      'a validator accepted forwarded inputs, but they are in no ledger: this node now prefers other validators'
    )
  }

  #retryLater(): void {
    if (this.#stopping.signal.aborted || this.#timer !== null) return
    const pauseMs = backoffAfter(this.#retries++, BACKOFF)
    this.#timer = setTimeout(() => {
      this.#timer = null
      this.#tried.clear()
      this.#push()
    }, pauseMs)
  }
}
