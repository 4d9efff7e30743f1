/**
 * A local failure detector: finds the validators that keep the others waiting, so that ledgers can close without them.
 *
 * Waiting is counted in ticks, each about one message delay. A validator gains one unit of debt for each tick that this
 * node waits for it after a quorum has been heard, and each ledger takes one off. At `DEBT_MAX` it becomes slow and is
 * put on probation: it must be on time for a number of ledgers, its term, before it is waited for again. The term
 * doubles with each relapse, so a validator that alternates gains little.
 *
 * For example, a validator that is three ticks late in every ledger becomes slow in the fourth. One that is a single
 * tick late never does. A validator is slow exactly while its `probation` is above 0.
 *
 * See protocols/consensus.md, "Slow validators".
 */

import type { PublicKey } from '../base/model/index.ts'

/** A validator becomes slow when this node has waited this many ticks for it, less one tick for each ledger. */
const DEBT_MAX = 8
/** A slow validator that proposed for the last ledger is awaited this long, so that its recovery splits no vote. */
const GRACE_TICKS = 2
/** The debt for a prevote against the others, which costs them a precommit or a round. */
const DISSENT_TICKS = 3
/** A proposal may take one more tick for each so many bytes of its inputs. */
const BYTES_PER_TICK = 16_384
/** The ticks that are not charged until it is known how large an announced proposal is. */
const DEFERRED_MAX = 50
/** The punctual ledgers that end a probation. Their number doubles with each relapse. */
const TERM_MIN = 4
export const TERM_MAX = 64
/** This many ledgers without a relapse halve the next probation. */
const FORGIVEN_AFTER = 32
/** A validator that has voted within this many ledgers is up. */
const PRESENT_LEDGERS = 8
/** Operators hear of a validator that is up and was late for this many ledgers of one probation. */
const REPORTED_AFTER = 4

/** What this node has observed of one other validator. */
class Standing {
  debt = 0
  /** The ticks that it has cost in the current ledger, and in the one before. */
  ticks = 0
  lastTicks = 0
  /** The ledger whose proposal is on its way in parts, and the ticks that these have taken. */
  announcedSeq = 0
  deferredTicks = 0
  /** The punctual ledgers that it still owes. It is slow while there are any. */
  probation = 0
  term = TERM_MIN / 2
  punctualLedgers = 0
  lateLedgers = 0
  /** The last ledger that it was late for, and the ledger during which it last voted. */
  lateSeq = 0
  votedSeq = Number.NEGATIVE_INFINITY
  hasProposedLast = true
}

/**
 * This node's opinion of which validators are slow. A dead validator is just a very slow one.
 *
 * Waiting is counted in ticks of a timer and not by a clock, so a pause of this node is not blamed on the others.
 * The opinion only shortens waits in the first rounds. Neither safety nor progress depends on it.
 */
export class SlowValidatorDetector {
  readonly #self: PublicKey
  #standings = new Map<PublicKey, Standing>()
  #seq: number
  /** The ledgers in a row that have closed without this validator's proposal. */
  #leftOutLedgers = 0

  /** @param seq the ledger being decided */
  constructor(self: PublicKey, seq: number) {
    this.#self = self
    this.#seq = seq
  }

  get isLeftOut(): boolean {
    return this.#leftOutLedgers > 0
  }

  /** True if a validator that is up has missed the last ledger. */
  get hasLaggard(): boolean {
    return [...this.#standings].some(([key, { hasProposedLast }]) => !hasProposedLast && this.isPresent(key))
  }

  setValidators(unl: readonly PublicKey[]): void {
    const others = unl.filter((key) => key !== this.#self)
    // A new config may remove all validators whose proposals were taken, and somebody has to take inputs.
    this.#leftOutLedgers = 0
    this.#standings = new Map(others.map((key) => [key, this.#standings.get(key) ?? new Standing()]))
  }

  isSlow(validator: PublicKey): boolean {
    return (this.#standings.get(validator)?.probation ?? 0) > 0
  }

  isPresent(validator: PublicKey): boolean {
    const standing = this.#standings.get(validator)
    return standing === undefined || standing.votedSeq >= this.#seq - PRESENT_LEDGERS
  }

  /** True once this node has waited `GRACE_TICKS` for the validator in the current ledger. */
  isOverdue(validator: PublicKey): boolean {
    return (this.#standings.get(validator)?.ticks ?? 0) >= GRACE_TICKS
  }

  awaitsProposalOf(validator: PublicKey): boolean {
    const standing = this.#standings.get(validator)
    if (standing === undefined || standing.probation === 0) return true
    return standing.hasProposedLast && !this.isOverdue(validator)
  }

  /** True if the validator is up, and has not been waited for in this ledger. */
  deservesTick(validator: PublicKey): boolean {
    return this.isPresent(validator) && this.#standings.get(validator)?.ticks === 0
  }

  /** False where further ticks would change nothing. */
  isWatched(validator: PublicKey): boolean {
    return this.#standings.has(validator) && !(this.isSlow(validator) && this.isOverdue(validator))
  }

  /** Returns at most `count` slow validators, sorted by key. Those that were late last and most are chosen first. */
  slowest(count: number): PublicKey[] {
    const slow = [...this.#standings].filter(([, { probation }]) => probation > 0)
    slow.sort(([, a], [, b]) => b.lateSeq - a.lateSeq || b.lastTicks - a.lastTicks)
    return slow
      .slice(0, count)
      .map(([key]) => key)
      .sort()
  }

  /** The validators that are up and keep coming late, this one included. */
  get reported(): PublicKey[] {
    const late = [...this.#standings].filter(([, { lateLedgers }]) => lateLedgers >= REPORTED_AFTER)
    const others = late.map(([key]) => key).filter((key) => this.isPresent(key))
    return this.#leftOutLedgers >= REPORTED_AFTER ? [this.#self, ...others].sort() : others
  }

  noteVote(validator: PublicKey): void {
    const standing = this.#standings.get(validator)
    if (standing !== undefined) standing.votedSeq = this.#seq
  }

  noteAnnouncement(validator: PublicKey, seq: number): void {
    const standing = this.#standings.get(validator)
    if (standing !== undefined) standing.announcedSeq = seq
  }

  /** Users decide how large a proposal is, so its validator is not blamed for the time that their inputs take. */
  noteProposal(validator: PublicKey, inputBytes: number): void {
    const standing = this.#standings.get(validator)
    if (standing === undefined) return
    const owed = standing.deferredTicks - Math.floor(inputBytes / BYTES_PER_TICK)
    standing.deferredTicks = 0
    if (standing.announcedSeq === this.#seq) standing.announcedSeq = 0
    if (owed > 0) this.#charge(validator, owed)
    else standing.debt = Math.max(0, standing.debt - Math.min(standing.ticks, -owed))
  }

  noteWait(validator: PublicKey): void {
    const standing = this.#standings.get(validator)
    const isArriving = standing?.announcedSeq === this.#seq && standing.probation === 0
    if (isArriving && standing.deferredTicks < DEFERRED_MAX) standing.deferredTicks++
    else this.#charge(validator, 1)
  }

  noteDissent(validator: PublicKey): void {
    this.#charge(validator, DISSENT_TICKS)
  }

  /** The validator has equivocated, or has let the round time out that it coordinates. */
  noteFault(validator: PublicKey): void {
    this.#charge(validator, DEBT_MAX)
  }

  /**
   * @param proposers whose proposals came before the close; null if the ledger was fetched, which says nothing of them
   * @param isLeftOut this validator may propose, and the ledger lacks its proposal
   */
  ledgerClosed(proposers: ReadonlySet<PublicKey> | null, isLeftOut: boolean): void {
    this.#leftOutLedgers = isLeftOut ? this.#leftOutLedgers + 1 : 0
    for (const [validator, standing] of this.#standings) {
      if (proposers !== null) {
        standing.hasProposedLast = proposers.has(validator)
        this.#charge(validator, standing.hasProposedLast ? standing.deferredTicks : DEBT_MAX)
        if (standing.probation > 0) this.#review(standing)
        else this.#forgive(standing)
      }
      standing.lastTicks = standing.ticks
      standing.ticks = 0
      standing.deferredTicks = 0
    }
    this.#seq++
  }

  #charge(validator: PublicKey, ticks: number): void {
    const standing = this.#standings.get(validator)
    if (standing === undefined) return
    standing.ticks += ticks
    if (standing.probation > 0) return
    standing.debt += ticks
    if (standing.debt < DEBT_MAX) return
    standing.term = Math.min(2 * standing.term, TERM_MAX)
    standing.probation = standing.term
    standing.lateSeq = this.#seq
    standing.debt = 0
    standing.punctualLedgers = 0
  }

  /** A late ledger outweighs a punctual one, because a slow contract makes its validator late only half of the time. */
  #review(standing: Standing): void {
    if (standing.ticks >= GRACE_TICKS || standing.lateSeq === this.#seq) {
      standing.probation = Math.min(standing.probation + 2, standing.term)
      standing.lateSeq = this.#seq
      if (standing.votedSeq >= this.#seq - 1) standing.lateLedgers++
    } else {
      standing.probation--
      if (standing.probation === 0) standing.lateLedgers = 0
    }
  }

  #forgive(standing: Standing): void {
    standing.debt = Math.max(0, standing.debt - 1)
    standing.punctualLedgers++
    if (standing.punctualLedgers % FORGIVEN_AFTER === 0) standing.term = Math.max(standing.term, TERM_MIN) / 2
  }
}
