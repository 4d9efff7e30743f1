/** Copies an adapter's warnings from its standard error into the node's log, where the operator sees them. */

import type { Logger } from 'pino'

const WARNING = /^\[adapter\] Warning: (.{1,600})$/gm
/** The program can print such lines at will, and must not fill the log that way. */
const PAUSE_MS = 60_000
const KINDS_MAX = 4

export class AdapterWarnings {
  #sinceMs = Number.NEGATIVE_INFINITY
  readonly #reported = new Set<string>()

  constructor(private readonly log: Logger) {}

  /** @param printed the end of an execution's standard error */
  pass(printed: string, seq: number): void {
    for (const [, text = ''] of printed.matchAll(WARNING)) {
      if (performance.now() - this.#sinceMs > PAUSE_MS) {
        this.#sinceMs = performance.now()
        this.#reported.clear()
      }
      if (this.#reported.has(text) || this.#reported.size >= KINDS_MAX) continue
      this.#reported.add(text)
      this.log.warn({ seq }, `the adapter warns: ${text.replace(/\p{Cc}/gu, ' ')}`)
    }
  }
}
