import type { CandidateBook } from './candidates.ts'
import type { ContentFinder } from './content-finder.ts'
import type { Lock } from './events.ts'
import type { RoundTimeouts } from './round-timeouts.ts'
import type { SlowValidatorDetector } from './slow-validator-detector.ts'
import type { Timers } from './timers.ts'
import type { VoteBook } from './vote-book.ts'

/** A round opens after this many timeouts at the latest. Three bring every validator through the round before. */
const OPEN_WAIT = 4

export interface CoordinationOptions {
  quorum: number
  roundTimeouts: RoundTimeouts
  timers: Timers
  slowValidators: SlowValidatorDetector
  candidates: CandidateBook
  contents: ContentFinder
  votes: VoteBook
}

/**
 * The waits at the start of each round from round 1 on. Votes are not relayed, so a Byzantine validator can show a
 * quorum of votes to one validator alone. These waits ensure that the honest validators still run the round together,
 * and that its coordinator hears of every lock. See protocols/consensus.md, "Why ledgers close".
 */
export class Coordination {
  readonly #options: CoordinationOptions

  constructor(options: CoordinationOptions) {
    this.#options = options
  }

  /**
   * Returns the newest valid value, own or nominated, whose content this node has. As a candidate it releases every
   * older lock.
   */
  findNewest(round: number, own: Lock | null): Lock | null {
    const { candidates, contents } = this.#options
    for (const prevotes of candidates.quorumsShown(round)) {
      if (prevotes.round <= (own?.round ?? -1)) break
      const content = contents.find(prevotes.hash)
      if (content !== undefined) return { ...content, round: prevotes.round, prevotes }
    }
    return own
  }

  /** True while the coordinator may still hear of a newer valid value than `valid`. */
  awaitsNominations(round: number, valid: Lock | null): boolean {
    if (valid?.round === round - 1) return false
    const { timers, roundTimeouts } = this.#options
    return !this.#isOpen(round) || !timers.hasWaited('nominations', roundTimeouts.nominationsMs(round))
  }

  /** True until the wait for the coordinator's candidate times out. The coordinator is then marked as slow. */
  awaitsCandidate(round: number): boolean {
    const { candidates, slowValidators, timers, roundTimeouts } = this.#options
    const coordinator = candidates.coordinator(round)
    const timeoutMs = roundTimeouts.timeoutMs('proposeMs', round, slowValidators.isSlow(coordinator))
    if (!this.#isOpen(round) || !timers.hasWaited('propose', timeoutMs)) return true
    slowValidators.noteFault(coordinator)
    return false
  }

  /** A round opens when a quorum has reached it, since all other validators then follow within a message delay. */
  #isOpen(round: number): boolean {
    const { votes, quorum, timers, roundTimeouts } = this.#options
    const waitMs = OPEN_WAIT * roundTimeouts.fullMs('proposeMs', round)
    return votes.roundReachedBy(quorum) >= round || timers.hasWaited('open', waitMs)
  }
}
