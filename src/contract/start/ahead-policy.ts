/** Decides whether it pays to start a contract's interpreter speculatively, before its ledger has closed. */

import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { orElse } from '../../base/util/thrown.ts'

const SKIPS_MAX = 63

/** Returns whether a core will be free once this thread sleeps. */
export function hasIdleCore(): boolean {
  const [, , , runnable = ''] = orElse(() => readFileSync('/proc/loadavg', 'latin1'), '').split(' ')
  return Number.parseInt(runnable, 10) <= availableParallelism()
}

/**
 * Backs off exponentially after misses. A miss is an interpreter that was started ahead and could not be used, which
 * doubles the cost of that start.
 */
export class AheadPolicy {
  hits = 0
  #isWaiting = false
  #skips = 0
  #nextSkips = 0

  get isWanted(): boolean {
    return this.#skips === 0
  }

  startedAhead(): void {
    this.#isWaiting = true
  }

  executed(wasAhead: boolean): void {
    if (wasAhead) {
      this.hits++
      this.#nextSkips >>= 1
    } else if (this.#isWaiting) {
      this.#skips = this.#nextSkips
      this.#nextSkips = Math.min(SKIPS_MAX, 2 * this.#nextSkips + 1)
    } else if (this.#skips > 0) this.#skips--
    this.#isWaiting = false
  }
}
