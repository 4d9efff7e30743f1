/**
 * Remembers that an adapted server has saved later than its settings allow, for `status` and `doctor`. Only a deploy can
 * correct the settings, and a restart is when such a save gets lost. So the note is a file, which lasts until a deploy.
 *
 * A late write in a ledger is at risk, and one after a read is lost. Their remedies differ, so each kind has its own note.
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Logger } from 'pino'
import type { Execution } from '../types.ts'

/** By the name of the note's file. */
const KINDS = {
  'late-save': {
    /** A folder alone, whose name ends with a slash, is no sign of a save. */
    words:
      /^\[adapter\] Warning: (the server wrote .{0,400}?[^/\n] (?:\d{1,6} ms after its response|after the ledger of its last request had ended|when it was stopped))\./m,
    describe: (words: string, seq: number) =>
      `an answered write can be lost: in ledger ${seq}, ${words}, which is later than its settings allow`
  },
  'lost-write': {
    words: /\[adapter\] Warning: The server has written to (.{1,400}?) between reads, which is thrown away\./,
    describe: (name: string, seq: number) =>
      `a write was thrown away: at ledger ${seq}, the server wrote to ${name} after it had answered a read`
  }
}

export const LOST_WRITE_REMEDY =
  'if a GET saves by a timer, add its path to `writes` in "adapteroptions" of contract.json, and deploy. If the write is only a cache or a log of messages, name it in `disposable` there'

export const LATE_WRITE_REMEDY =
  'if that file holds data, deploy without `"shutdown": false` and `linger` in "adapteroptions" of contract.json, or with `"shutdown": true` if it has neither. Otherwise name the file in `local` there'

export class LateWriteWarning {
  private readonly log: Logger
  private readonly kind: keyof typeof KINDS
  readonly #path: string
  /** `program` is a hash, or empty for the one with which the network began. */
  #note: { program: string; text: string } | null = null
  #isOfRunning = true

  constructor(dir: string, log: Logger, kind: keyof typeof KINDS = 'late-save') {
    this.log = log
    this.kind = kind
    this.#path = join(dir, 'hist', kind)
    if (!existsSync(this.#path)) return
    this.#useFile(() => {
      const [program = '', text] = readFileSync(this.#path, 'utf8').split('\n')
      if (text) this.#note = { program, text }
    })
  }

  /** Describes the first late write of the running program, or is null. */
  get found(): string | null {
    return this.#isOfRunning ? (this.#note?.text ?? null) : null
  }

  /** @param printed the end of the standard error of this program's adapter */
  take(printed: string, seq: number, program = ''): void {
    const words = KINDS[this.kind].words.exec(printed)?.[1]
    if (words === undefined || this.#note?.program === program) return
    const text = KINDS[this.kind].describe(words.replace(/\p{Cc}/gu, ' '), seq)
    this.#note = { program, text }
    this.#useFile(() => writeFileSync(this.#path, `${program}\n${text}\n`, { flush: true }))
  }

  /** Call this after each ledger's execution. A deploy that is still on trial may be undone, and only hides the note. */
  follow({ program, config }: Pick<Execution, 'program' | 'config'>): void {
    this.#isOfRunning = this.#note === null || this.#note.program === (program?.hash ?? '')
    if (this.#isOfRunning || config?.fallback !== undefined) return
    this.#note = null
    this.#useFile(() => rmSync(this.#path, { force: true }))
  }

  /** A full disk must not fail a ledger for the sake of a warning. */
  #useFile(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.log.warn(`the note of a late save cannot be kept: ${(error as Error).message}`)
    }
  }
}
