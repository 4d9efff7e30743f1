/**
 * Commits reach only the journal and memory, and the snapshot's files are updated later, for many ledgers together.
 * This timer triggers that write-back when the node is idle, or when the lag is too old or too large.
 */

import type { Logger } from 'pino'

/** Beyond this lag, the files are written even though ledgers keep coming. */
const LAG_BYTES_MAX = 4 * 1024 * 1024
const LAG_MS_MAX = 1000
/** The files are also written after this long without a commit. */
const IDLE_MS = 200

/** A reader of the snapshot can ask for a write-back earlier. */
export class WriteBackTimer {
  readonly #writeBack: () => void
  /** When the oldest commit was made that the files may lack. */
  #sinceMs: number | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(writeBack: () => Promise<unknown>, log: Logger) {
    this.#writeBack = () => {
      this.stop()
      writeBack().catch((error: unknown) =>
        log.warn({ err: error }, 'the state snapshot could not be written: the next ledger tries again')
      )
    }
  }

  committed(lagBytes: number): void {
    if (lagBytes === 0) return
    this.#sinceMs ??= performance.now()
    clearTimeout(this.#timer)
    this.#timer = setTimeout(this.#writeBack, IDLE_MS).unref()
  }

  /** The journal has just been synced. A write-back now takes no sync of its own, and runs while the validators vote. */
  synced(lagBytes: number): void {
    const isOld = this.#sinceMs !== undefined && performance.now() - this.#sinceMs > LAG_MS_MAX
    if (isOld || lagBytes > LAG_BYTES_MAX) this.#writeBack()
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#sinceMs = undefined
  }
}
