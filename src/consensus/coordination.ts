import type { CandidateBook } from './candidates.js'
import type { ContentFinder } from './content-finder.js'
import type { Lock } from './events.js'
import type { Punctuality } from './punctuality.js'
import type { Tempo } from './tempo.js'
import type { Timers } from './timers.js'
import type { VoteBook } from './vote-book.js'

/** An attempt opens after this many timeouts at the latest. Three bring every validator through the attempt before. */
const OPEN_WAIT = 4

export interface CoordinationOptions {
  quorum: number
  tempo: Tempo
  timers: Timers
  punctuality: Punctuality
  candidates: CandidateBook
  contents: ContentFinder
  votes: VoteBook
}

/**
 * The waits with which an attempt from 1 on begins. A liar can show a quorum of votes to one validator alone. They make
 * sure that the validators nevertheless run the attempt together, and that its coordinator knows every lock.
 */
export class Coordination {
  readonly #options: CoordinationOptions

  constructor(options: CoordinationOptions) {
    this.#options = options
  }

  /** The newest valid value, own or nominated, which releases every older lock. Its content must be here. */
  findNewest(attempt: number, own: Lock | null): Lock | null {
    const { candidates, contents } = this.#options
    for (const prevotes of candidates.quorumsShown(attempt)) {
      if (prevotes.attempt <= (own?.attempt ?? -1)) break
      const content = contents.find(prevotes.hash)
      if (content !== undefined) return { ...content, attempt: prevotes.attempt, prevotes }
    }
    return own
  }

  /** True while the coordinator may still hear of a newer valid value than `valid`. */
  awaitsNominations(attempt: number, valid: Lock | null): boolean {
    if (valid?.attempt === attempt - 1) return false
    const { timers, tempo } = this.#options
    return !this.#isOpen(attempt) || !timers.hasWaited('nominations', tempo.nominationsMs(attempt))
  }

  /** True while the coordinator's candidate is worth a wait. */
  awaitsCandidate(attempt: number): boolean {
    const { candidates, punctuality, timers, tempo } = this.#options
    const coordinator = candidates.coordinator(attempt)
    const timeoutMs = tempo.timeoutMs('proposeMs', attempt, punctuality.isSlow(coordinator))
    if (!this.#isOpen(attempt) || !timers.hasWaited('propose', timeoutMs)) return true
    punctuality.noteFault(coordinator)
    return false
  }

  /** An attempt opens when a quorum has reached it, since all other validators then follow within a message delay. */
  #isOpen(attempt: number): boolean {
    const { votes, quorum, timers, tempo } = this.#options
    const waitMs = OPEN_WAIT * tempo.fullMs('proposeMs', attempt)
    return votes.attemptReachedBy(quorum) >= attempt || timers.hasWaited('open', waitMs)
  }
}
