/** Work that runs from `start` until `stop`. */
export abstract class BackgroundTask {
  readonly #stopping = new AbortController()
  #running: Promise<void> | null = null
  /** Aborted by `stop`. */
  protected readonly signal = this.#stopping.signal

  protected abstract run(): Promise<void>

  /** Settles when the work has stopped or failed. */
  start(): Promise<void> {
    this.#running ??= this.run()
    return this.#running
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
  }
}
