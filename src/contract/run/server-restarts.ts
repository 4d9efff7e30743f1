/**
 * Remembers the last restart of an adapted server that had served requests, for `status` and `doctor`. Nobody can tell
 * whether its memory held anything, so every such restart counts.
 *
 * A node that is killed cannot note that its server went with it. So the file also says whether such a server runs.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'

const STOPPED = /\[adapter\] Warning: the server .{1,60} loses its memory, because (.{1,400})\.$/m
const RUNS = 'runs'

export const LOST_MEMORY_REMEDY =
  'if users were logged out or miss data, let the server keep its sessions and its data in files or a database, and save before it responds. If it is stopped for a save and has none to make, deploy with `"shutdown": false` in "adapteroptions" of contract.json'

const describe = (when: string): string =>
  `the server was restarted ${when}. Whatever it kept only in memory, such as logins and unsaved writes, is gone`

export class ServerRestarts {
  /** Describes the last restart, or is null. */
  found: string | null = null
  private readonly log: Logger
  readonly #path: string
  #isRunning = false
  #hasWarned = false

  constructor(dir: string, log: Logger) {
    this.log = log
    this.#path = join(dir, 'hist', 'lost-memory')
    this.#useFile(() => {
      const [state, text] = readFileSync(this.#path, 'utf8').split('\n')
      this.found = state === RUNS ? describe('with this node') : text || null
    })
  }

  /** Call this whenever the server has served a request. */
  noteServing(): void {
    if (!this.#isRunning) this.#save(true)
  }

  note(cause: string, seq: number): void {
    this.found = describe(`in ledger ${seq}, because ${cause.replace(/\p{Cc}/gu, ' ')}`)
    this.#save(false)
  }

  /** Notes a stop by the adapter. @param printed the end of its standard error */
  take(printed: string, seq: number): void {
    const cause = STOPPED.exec(printed)?.[1]
    if (cause !== undefined) this.note(cause, seq)
  }

  #save(isRunning: boolean): void {
    this.#isRunning = isRunning
    this.#useFile(() => writeFileSync(this.#path, `${isRunning ? RUNS : ''}\n${this.found ?? ''}\n`))
  }

  /** A full disk must not fail a ledger for the sake of a note. */
  #useFile(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (this.#hasWarned || errorCodeOf(error) === 'ENOENT') return
      this.#hasWarned = true
      this.log.warn(`the note of the server's restart cannot be kept: ${messageOf(error)}`)
    }
  }
}
