/** Tells for how long a busy or stalled event loop may have left its sockets unread. */
export class ReadLag {
  readonly #timer: NodeJS.Timeout
  readonly #intervalMs: number
  /** What had arrived by this time has been read. */
  #readMs = performance.now()

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs
    this.#timer = setInterval(() => {
      const nowMs = performance.now()
      // The event loop reads its sockets between the timers and the immediates.
      setImmediate(() => {
        this.#readMs = nowMs
      })
    }, intervalMs).unref()
  }

  /** A whole number, which is about 0 while the event loop keeps up. */
  get ms(): number {
    return Math.max(0, Math.ceil(performance.now() - this.#readMs - this.#intervalMs))
  }

  stop(): void {
    clearInterval(this.#timer)
  }
}
