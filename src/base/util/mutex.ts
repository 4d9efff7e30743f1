/**
 * Runs asynchronous tasks one at a time, in the order of the calls. A task that awaits its own mutex deadlocks.
 * Each ledger passes several of these, and async-mutex takes ten times the CPU time for a task.
 */
export class Mutex {
  #last: Promise<void> = Promise.resolve()
  #tasks = 0

  get isIdle(): boolean {
    return this.#tasks === 0
  }

  /** The task never starts synchronously. Its failure reaches only this caller, and is never an unhandled rejection. */
  run<T>(task: () => T | PromiseLike<T>): Promise<T> {
    const end = (): void => void this.#tasks--
    const result = this.#last.then(task)
    this.#tasks++
    this.#last = result.then(end, end)
    return result
  }

  /** Resolves once the tasks queued so far have ended. It never rejects. */
  settled(): Promise<void> {
    return this.#last
  }
}
