/**
 * Computes the timeouts of consensus. The first rounds are "hasty": they wait a few ticks, where a tick is about one
 * measured message delay, so that a dead validator costs little. Later rounds use the full timeouts, which grow with
 * each round as in Tendermint, and on which liveness rests.
 */

import { DEFAULT_TIMEOUTS, type Measures, type Timeouts } from './events.ts'

/** The shortest tick, as a share of `proposeMs`. With more than a few validators, it grows with their messages. */
const TICK_MIN = 1 / 50
const TICK_MIN_OF_MANY = 1 / 10
const FEW_VALIDATORS = 7
/** Machines differ, so a tick grows by this share of the last execution. */
const EXECUTION_SHARE = 1 / 8
/** Up to this round, timeouts are counted in ticks. Progress rests on the later rounds, which assume nothing. */
const HASTY_ROUNDS = 4
/**
 * The ticks that a hasty round waits for slow validators. For the others it waits `PUNCTUAL_TICKS` times (round + 1).
 */
const SLOW_TICKS = 3
const PUNCTUAL_TICKS = 8
const NOMINATION_TICKS = 2
const REMINDER_TICKS = 16

/** Beyond this many validators, timeouts grow with the number of messages, up to a factor of `STRETCH_MAX`. */
const SMALL_UNL = 10
const STRETCH_MAX = 4

/** A timeout that expires while messages are still being processed causes more messages, and so does a resend. */
export function timeoutsFor(validators: number, base: Timeouts): Timeouts {
  const stretch = Math.min(STRETCH_MAX, Math.max(1, validators / SMALL_UNL) ** 2)
  return {
    proposeMs: stretch * base.proposeMs,
    prevoteMs: stretch * base.prevoteMs,
    precommitMs: stretch * base.precommitMs,
    stepMs: stretch * base.stepMs,
    maxMs: base.maxMs,
    resendMs: stretch * base.resendMs
  }
}

export type StepTimeout = 'proposeMs' | 'prevoteMs' | 'precommitMs'

/**
 * Says how long each wait lasts. A tick is about one message delay, so that a validator counts as slow when waiting for
 * it costs more than doing without it, in a rack as well as around the world.
 */
export class RoundTimeouts {
  /** The timeouts for the present number of validators. */
  timeouts: Timeouts
  readonly #base: Timeouts
  #tickMinMs = 0
  #measures: Measures = { executionMs: 0, delayMs: 0 }

  constructor(base = DEFAULT_TIMEOUTS) {
    this.#base = base
    this.timeouts = base
  }

  get tickMs(): number {
    const { delayMs, executionMs } = this.#measures
    return Math.ceil(Math.max(this.#tickMinMs, delayMs + EXECUTION_SHARE * executionMs))
  }

  /** How long this node waits for a message that is unlikely to come. */
  get graceMs(): number {
    return SLOW_TICKS * this.tickMs
  }

  /** A validator that has just caught up has dropped the messages of this ledger, and may now be needed for it. */
  firstResendMs(mayBeCatchingUp: boolean): number {
    return Math.min(this.timeouts.resendMs, mayBeCatchingUp ? REMINDER_TICKS * this.tickMs : Number.POSITIVE_INFINITY)
  }

  /** True if the last execution took so long that one more tick hardly slows a ledger. */
  get isExecutionBound(): boolean {
    const { delayMs, executionMs } = this.#measures
    return EXECUTION_SHARE * executionMs > Math.max(this.#tickMinMs, delayMs)
  }

  setValidators(count: number): void {
    this.timeouts = timeoutsFor(count, this.#base)
    const share = Math.min(TICK_MIN_OF_MANY, TICK_MIN * Math.max(1, count / FEW_VALIDATORS) ** 2)
    this.#tickMinMs = share * this.timeouts.proposeMs
  }

  noteMeasures(measures: Measures): void {
    this.#measures = measures
  }

  /** These timeouts grow with each round, until they fit the network's real delays. */
  fullMs(step: StepTimeout, round: number): number {
    const { stepMs, maxMs } = this.timeouts
    return Math.min(this.timeouts[step] + round * stepMs, maxMs)
  }

  /** @param isForSlow all whom this node waits for are slow */
  timeoutMs(step: StepTimeout, round: number, isForSlow: boolean): number {
    const fullMs = this.fullMs(step, round)
    if (round > HASTY_ROUNDS) return fullMs
    const ticks = isForSlow ? SLOW_TICKS : PUNCTUAL_TICKS * (round + 1)
    return Math.min(fullMs, this.tickMs * (step === 'proposeMs' ? NOMINATION_TICKS + ticks : ticks))
  }

  /** How long the coordinator waits for nominations: at most half of the others' wait for its candidate. */
  nominationsMs(round: number): number {
    const halfMs = this.fullMs('proposeMs', round) / 2
    return round > HASTY_ROUNDS ? halfMs : Math.min(halfMs, NOMINATION_TICKS * this.tickMs)
  }
}
