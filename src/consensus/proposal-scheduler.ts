import type { ConsensusConfig, ExecutionResult } from '../base/model/index.ts'
import type { SchedulerTimerKind } from './events.ts'
import type { Outlook } from './result-tally.ts'
import type { Timers } from './timers.ts'
import { isOnTrial } from './trial.ts'

/** How a validator states its result of the last ledger. */
export interface Turn {
  type: 'propose' | 'attest'
  result: ExecutionResult
}

/**
 * Decides when this validator sends its proposal for the next ledger: after it has executed the last ledger, no sooner
 * than `minRoundtimeMs`, and as soon as there is work or `roundtimeMs` has passed. If users only wait for the last
 * execution's outputs, it sends an attestation first. That is a signed statement of the result, which lets nodes answer
 * without closing another ledger (see certainty.ts).
 */
export class ProposalScheduler {
  #config: ConsensusConfig
  /** The last ledger's result, or null until it is executed. */
  #result: ExecutionResult | null = null
  /** It is set at most once for a ledger, also across restarts, and the proposal then carries this result. */
  #attested: ExecutionResult | null = null
  #lastInputCount: number
  /** Once it is true, this validator neither proposes nor attests for this ledger, also after a restart. */
  #hasProposed = false
  #inputsWaiting = false
  readonly #expired = new Set<SchedulerTimerKind>()

  /** @param lastInputCount inputs in the last ledger */
  constructor(config: ConsensusConfig, lastInputCount: number) {
    this.#config = config
    this.#lastInputCount = lastInputCount
  }

  /** True from the execution of the last ledger until the proposal. */
  get hasTurn(): boolean {
    return !this.#hasProposed && this.#result !== null
  }

  /** True while only the others' attestations keep this validator's users waiting. */
  get awaitsAttestations(): boolean {
    return this.hasTurn && this.#attested !== null && this.#expired.has('min-pace')
  }

  /** A ledger is closed: the next seq begins. */
  reset(lastInputCount: number, config: ConsensusConfig): void {
    this.#config = config
    this.#lastInputCount = lastInputCount
    this.#result = null
    this.#attested = null
    this.#hasProposed = false
    this.#expired.clear()
  }

  setTimers(timers: Timers): void {
    if (this.#config.minRoundtimeMs === 0) this.#expired.add('min-pace')
    else timers.set('min-pace', this.#config.minRoundtimeMs)
    timers.set('idle-pace', this.#config.roundtimeMs)
  }

  noteResult(result: ExecutionResult): void {
    this.#result = result
  }
  noteInputs(): void {
    this.#inputsWaiting = true
  }
  /** A proposal for this seq was made before a restart. */
  noteProposal(): void {
    this.#hasProposed = true
  }
  /** This result was attested before a restart. The attestation may never have left, so the proposal is due. */
  noteAttested(result: ExecutionResult): void {
    this.#attested = result
    this.#expired.add('confirm')
  }
  noteTimer(kind: SchedulerTimerKind): void {
    this.#expired.add(kind)
  }

  /**
   * Returns each type of turn at most once in a seq.
   *
   * @param isWanted another validator has proposed, or users wait for the ledger itself
   */
  takeTurn(isWanted: boolean, outlook: Outlook): Turn | null {
    if (this.#hasProposed || this.#result === null) return null
    // Users may have been answered because of the attestation, so a repeated execution must not replace its result.
    const result = this.#attested ?? this.#result
    // Users wait for the notice that their inputs are settled, even where there is no output.
    const isAwaited = this.#lastInputCount > 0
    const isOverdue = outlook === 'open' && this.#expired.has('attest')
    const needsLedger = result.status === 'failed' || result.config !== undefined || outlook === 'hopeless' || isOverdue
    const isTime = this.#expired.has('idle-pace') || this.#expired.has('confirm')
    // Reads and requests wait for the end of a trial.
    const isUrgent = isWanted || isOnTrial(this.#config)
    const isDue = isTime || this.#inputsWaiting || isUrgent || (isAwaited && needsLedger)
    if (isDue && this.#expired.has('min-pace')) {
      this.#hasProposed = true
      this.#inputsWaiting = false
      return { type: 'propose', result }
    }
    if (!isAwaited || needsLedger || this.#attested !== null) return null
    this.#attested = result
    return { type: 'attest', result }
  }
}
