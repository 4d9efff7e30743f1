import type { CandidateBook } from './candidates.js'
import type { ContentFinder } from './content-finder.js'
import type { Lock } from './events.js'
import type { RoundTimeouts } from './round-timeouts.js'
import type { SlowValidatorDetector } from './slow-validator-detector.js'
import type { Timers } from './timers.js'
import type { VoteBook } from './vote-book.js'

/** A round opens after this many timeouts at the latest. Three bring every validator through the round before. */
const OPEN_WAIT = 4

export interface CoordinationOptions {
  quorum: number
  tempo: RoundTimeouts
  timers: Timers
  punctuality: SlowValidatorDetector
  candidates: CandidateBook
  contents: ContentFinder
  votes: VoteBook
}

/**
 * The waits with which a round from 1 on begins. A liar can show a quorum of votes to one validator alone. They make
 * sure that the validators nevertheless run the round together, and that its coordinator knows every lock.
 */
export class Coordination {
  readonly #options: CoordinationOptions

  constructor(options: CoordinationOptions) {
    this.#options = options
  }

  /** The newest valid value, own or nominated, which releases every older lock. Its content must be here. */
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
    const { timers, tempo } = this.#options
    return !this.#isOpen(round) || !timers.hasWaited('nominations', tempo.nominationsMs(round))
  }

  /** True while the coordinator's candidate is worth a wait. */
  awaitsCandidate(round: number): boolean {
    const { candidates, punctuality, timers, tempo } = this.#options
    const coordinator = candidates.coordinator(round)
    const timeoutMs = tempo.timeoutMs('proposeMs', round, punctuality.isSlow(coordinator))
    if (!this.#isOpen(round) || !timers.hasWaited('propose', timeoutMs)) return true
    punctuality.noteFault(coordinator)
    return false
  }

  /** A round opens when a quorum has reached it, since all other validators then follow within a message delay. */
  #isOpen(round: number): boolean {
    const { votes, quorum, timers, tempo } = this.#options
    const waitMs = OPEN_WAIT * tempo.fullMs('proposeMs', round)
    return votes.roundReachedBy(quorum) >= round || timers.hasWaited('open', waitMs)
  }
}
