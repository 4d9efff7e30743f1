import type { ConsensusEffect, RoundTimerKind, TimerKind } from './events.ts'

/** These timers last for a whole seq. The other timers belong to one round. */
const LASTING = new Set<TimerKind>(['resend', 'min-pace', 'idle-pace', 'tick'])

/**
 * The timers of the ledger being decided. The core reads no clock: it emits a 'timer' effect, and the driver reports
 * the expiry as an event. The rules are evaluated again after every event, so this class sees to it that each timer is
 * requested only once in its seq or round.
 */
export class Timers {
  readonly #seq: number
  readonly #emit: (effect: ConsensusEffect) => void
  readonly #set = new Set<TimerKind>()
  readonly #expired = new Set<TimerKind>()
  #round = 0

  constructor(seq: number, emit: (effect: ConsensusEffect) => void) {
    this.#seq = seq
    this.#emit = emit
  }

  set(kind: TimerKind, delayMs: number): void {
    if (this.#set.has(kind)) return
    this.#set.add(kind)
    this.#emit({ type: 'timer', timer: { kind, seq: this.#seq, round: this.#round }, delayMs })
  }

  /** Sets the timer unless it is set. @returns true once it has expired */
  hasWaited(kind: RoundTimerKind, delayMs: number): boolean {
    this.set(kind, delayMs)
    return this.#expired.has(kind)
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

  enterRound(round: number): void {
    this.#round = round
    this.#expired.clear()
    for (const kind of this.#set) if (!LASTING.has(kind)) this.#set.delete(kind)
  }
}
