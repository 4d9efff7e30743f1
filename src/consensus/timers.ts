import type { AttemptTimerKind, ConsensusEffect, Timeouts, TimerKind } from './events.js'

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

/** Timeouts grow with each attempt, until they fit the network's real delays. */
export function delayOf(timeouts: Timeouts, step: 'proposeMs' | 'prevoteMs' | 'precommitMs', attempt: number): number {
  return Math.min(timeouts[step] + attempt * timeouts.stepMs, timeouts.maxMs)
}

/** These timers last for a whole seq. The other timers belong to one attempt. */
const LASTING = new Set<TimerKind>(['resend', 'min-pace', 'idle-pace', 'tick'])

/** Sets each timer at most once in its seq or attempt. */
export class Timers {
  readonly #seq: number
  readonly #emit: (effect: ConsensusEffect) => void
  readonly #set = new Set<TimerKind>()
  readonly #expired = new Set<TimerKind>()
  #attempt = 0

  constructor(seq: number, emit: (effect: ConsensusEffect) => void) {
    this.#seq = seq
    this.#emit = emit
  }

  set(kind: TimerKind, delayMs: number): void {
    if (this.#set.has(kind)) return
    this.#set.add(kind)
    this.#emit({ type: 'timer', timer: { kind, seq: this.#seq, attempt: this.#attempt }, delayMs })
  }

  /** Sets the timer unless it is set. @returns true once it has expired */
  hasWaited(kind: AttemptTimerKind, delayMs: number): boolean {
    if (delayMs > 0) this.set(kind, delayMs)
    return delayMs === 0 || this.#expired.has(kind)
  }

  noteExpired(kind: TimerKind): void {
    this.#expired.add(kind)
  }

  isSet(kind: TimerKind): boolean {
    return this.#set.has(kind)
  }

  /** Lets an expired timer be set again. */
  release(kind: TimerKind): void {
    this.#set.delete(kind)
  }

  setAgain(kind: TimerKind, delayMs: number): void {
    this.release(kind)
    this.set(kind, delayMs)
  }

  enterAttempt(attempt: number): void {
    this.#attempt = attempt
    this.#expired.clear()
    for (const kind of this.#set) if (!LASTING.has(kind)) this.#set.delete(kind)
  }
}
