/** Limits the number of concurrent dials of one priority for dialer.ts. The other targets wait in order of arrival. */
export class DialQueue<T> {
  readonly #max: number
  readonly #waiting = new Set<T>()
  #busy = 0

  constructor(max: number) {
    this.#max = max
  }

  /** Returns false if the target has to wait. */
  enter(each: T): boolean {
    const mayWork = this.#busy < this.#max
    if (mayWork) this.#waiting.delete(each)
    else this.#waiting.add(each)
    return mayWork
  }

  leave(each: T): void {
    this.#waiting.delete(each)
  }

  clear(): void {
    this.#waiting.clear()
  }

  /** Holds a slot until the work ends. */
  async during<R>(work: Promise<R>): Promise<R> {
    this.#busy++
    try {
      return await work
    } finally {
      this.#busy--
    }
  }

  /** Yields waiting targets while a slot is free. Each target must `enter` again or `leave`. */
  *due(): Generator<T> {
    for (const each of this.#waiting) {
      if (this.#busy >= this.#max) return
      yield each
    }
  }
}
