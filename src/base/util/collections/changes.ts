/** Wakes the loops that wait for a condition. A loop checks its condition again after each `next`. */
export class Changes {
  readonly #waiting = new Set<() => void>()

  notify(): void {
    for (const wake of this.#waiting) wake()
  }

  /** Resolves with true at the next change or abort, and with false once performance.now() has reached `untilMs`. */
  next(untilMs: number, signal?: AbortSignal): Promise<boolean> {
    const leftMs = untilMs - performance.now()
    if (leftMs <= 0) return Promise.resolve(false)
    return new Promise((resolve) => {
      const end = (isChanged: boolean): void => {
        clearTimeout(timer)
        signal?.removeEventListener('abort', wake)
        this.#waiting.delete(wake)
        resolve(isChanged)
      }
      const wake = (): void => end(true)
      const timer = setTimeout(() => end(false), leftMs)
      signal?.addEventListener('abort', wake)
      this.#waiting.add(wake)
    })
  }
}
