/**
 * Copies an adapter's warnings from its standard error into the node's log, where the operator sees them. A server
 * that did not start is reported there with its own last lines.
 */

import type { Logger } from 'pino'
import { selectLastWords } from './hints.ts'

const WARNING = /^\[adapter\] Warning: (.{1,600})$/gm
const FAILED_START = /^\[adapter\] The start fails: (.{1,600})$/m
const LINE_CHARS_MAX = 300
/** The program can print such lines at will, and must not fill the log that way. */
const PAUSE_MS = 60_000
const KINDS_MAX = 4

export class AdapterWarnings {
  private readonly log: Logger
  #sinceMs = Number.NEGATIVE_INFINITY
  readonly #reported = new Set<string>()

  constructor(log: Logger) {
    this.log = log
  }

  /**
   * @param printed the end of an execution's standard error
   * @param stdout the end of its standard output, where some servers log their errors
   */
  pass(printed: string, stdout: string, seq: number): void {
    const failed = FAILED_START.exec(printed)
    if (failed !== null) {
      const reason = failed[1] ?? ''
      const [errors = [], others = []] = [printed.slice(0, failed.index), stdout].map((text) =>
        selectLastWords(text.split('\n').filter((line) => !line.startsWith('[adapter] ')))
      )
      const lines = selectLastWords([...others, ...errors]).map((line) => line.trim().slice(0, LINE_CHARS_MAX))
      const words = lines.length === 0 ? 'It printed nothing' : `Its last lines: ${lines.join(' | ')}`
      this.#report(reason, `${reason}. ${words}`, seq)
    }
    for (const [, text = ''] of printed.matchAll(WARNING)) this.#report(text, text, seq)
  }

  #report(kind: string, text: string, seq: number): void {
    if (performance.now() - this.#sinceMs > PAUSE_MS) {
      this.#sinceMs = performance.now()
      this.#reported.clear()
    }
    if (this.#reported.has(kind) || this.#reported.size >= KINDS_MAX) return
    this.#reported.add(kind)
    this.log.warn({ seq }, `the adapter warns: ${text.replace(/\p{Cc}/gu, ' ')}`)
  }
}
