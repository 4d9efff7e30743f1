/** When no node is better than the others, the client stays with one for this long before it looks again. */
const STAY_MS = 60_000
/** The same for a node that gives the caller nothing to use. */
export const SHORT_STAY_MS = 3000

/**
 * Bounds a client's search for a node that is up to date. In a network that has halted, every node is behind, and an
 * unbounded search would spend all time on reconnecting.
 */
export class Search {
  private readonly otherNodes: number
  #moves = 0
  #movedMs = 0

  /** @param otherNodes how many other nodes the client can move to */
  constructor(otherNodes: number) {
    this.otherNodes = otherNodes
  }

  /** True once every other node has been tried. */
  get isExhausted(): boolean {
    return this.#moves >= this.otherNodes
  }

  /** Counts a move to the next node, or returns false if none is left to try. */
  move(): boolean {
    if (this.isExhausted) return false
    this.#moves++
    this.#movedMs = performance.now()
    return true
  }

  /** The present node is behind. If the search ended long ago, another node may have come back since. */
  resumeIfDue(stayMs = STAY_MS): void {
    if (performance.now() - this.#movedMs >= stayMs) this.#moves = 0
  }

  /** The present node is up to date. */
  end(): void {
    this.#moves = 0
  }
}
