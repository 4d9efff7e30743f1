/** Allows a kind of work for a limited time in each turn of the event loop. */
export class TurnBudget {
  readonly #ms: number
  #endMs: number | null = null

  constructor(ms: number) {
    this.#ms = ms
  }

  /** The first call in a turn starts the clock. */
  hasTime(): boolean {
    if (this.#endMs !== null) return performance.now() < this.#endMs
    this.#endMs = performance.now() + this.#ms
    setImmediate(() => {
      this.#endMs = null
    })
    return true
  }
}
