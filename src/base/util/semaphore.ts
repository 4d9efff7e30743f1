/** First-in, first-out semaphores with abortable waits. async-mutex can only cancel all waiters at once. */

import type { Signal } from './light-signal.ts'

/** Grants at most `max` permits at a time, in order of arrival. */
export class Semaphore {
  readonly #max: number
  readonly #waiting: (() => void)[] = []
  #active = 0

  constructor(max: number) {
    this.#max = max
  }

  get isIdle(): boolean {
    return this.#active === 0 && this.#waiting.length === 0
  }

  get hasWaiters(): boolean {
    return this.#waiting.length > 0
  }

  /** Returns an idempotent function that releases the permit. Rejects with the signal's reason. */
  async take(signal: Signal): Promise<() => void> {
    signal.throwIfAborted()
    if (this.#active >= this.#max) await this.#wait(signal)
    else this.#active += 1
    let isOver = false
    return () => {
      if (isOver) return
      isOver = true
      // The permit passes directly to the next waiter, so that a newcomer cannot overtake.
      const next = this.#waiting.shift()
      if (next === undefined) this.#active -= 1
      else next()
    }
  }

  #wait(signal: Signal): Promise<void> {
    return new Promise((resolve, reject) => {
      const start = (): void => {
        signal.removeEventListener('abort', leave)
        resolve()
      }
      const leave = (): void => {
        this.#waiting.splice(this.#waiting.indexOf(start), 1)
        reject(signal.reason)
      }
      signal.addEventListener('abort', leave)
      this.#waiting.push(start)
    })
  }
}

/** One semaphore for each key. An idle semaphore is dropped. */
export class KeyedSemaphore<K> {
  readonly #max: number
  readonly #byKey = new Map<K, Semaphore>()

  constructor(max: number) {
    this.#max = max
  }

  get size(): number {
    return this.#byKey.size
  }

  async take(key: K, signal: Signal): Promise<() => void> {
    const semaphore = this.#byKey.getOrInsertComputed(key, () => new Semaphore(this.#max))
    const forgetIdle = (): void => {
      if (semaphore.isIdle && this.#byKey.get(key) === semaphore) this.#byKey.delete(key)
    }
    try {
      const end = await semaphore.take(signal)
      return () => {
        end()
        forgetIdle()
      }
    } catch (error) {
      forgetIdle()
      throw error
    }
  }
}
