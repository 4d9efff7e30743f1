import type { Logger } from 'pino'

/** Beyond this lag, the files follow although ledgers keep coming. */
const LAG_BYTES_MAX = 4 * 1024 * 1024
const LAG_MS_MAX = 1000
/** Without a commit for this long, the files follow too. */
const IDLE_MS = 200

/** Decides when the snapshot's files follow the commits, if no reader asks for it. */
export class WriteBackTimer {
  readonly #writeBack: () => void
  /** When the oldest commit was made that the files may lack. */
  #sinceMs: number | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(writeBack: () => Promise<unknown>, log: Logger) {
    this.#writeBack = () => {
      this.stop()
      writeBack().catch((error: unknown) =>
        log.warn({ err: error }, 'the snapshot of the state could not be written: the next ledger tries again')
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
