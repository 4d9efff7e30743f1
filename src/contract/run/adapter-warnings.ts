/** Brings an adapter's warnings into the node's log, where the operator looks. */
import type { Logger } from 'pino'

const WARNING = /^\[adapter\] Warning: (.{1,600})$/gm
/** The program can print such lines at will, and must not fill the log that way. */
const PAUSE_MS = 60_000
const KINDS_MAX = 4

export class AdapterWarnings {
  #sinceMs = Number.NEGATIVE_INFINITY
  readonly #told = new Set<string>()

  constructor(private readonly log: Logger) {}

  /** @param printed the end of an execution's standard error */
  pass(printed: string, seq: number): void {
    for (const [, text = ''] of printed.matchAll(WARNING)) {
      if (performance.now() - this.#sinceMs > PAUSE_MS) {
        this.#sinceMs = performance.now()
        this.#told.clear()
      }
      if (this.#told.has(text) || this.#told.size >= KINDS_MAX) continue
      this.#told.add(text)
      this.log.warn({ seq }, `the adapter warns: ${text.replace(/\p{Cc}/gu, ' ')}`)
    }
  }
}
