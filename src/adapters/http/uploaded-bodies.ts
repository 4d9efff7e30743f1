/**
 * With the option `maxbody`, a body that is too large for one message arrives as an upload (protocols/files.md), whose
 * message is the request's head. The contract library keeps its pieces in a folder of the state, over several ledgers.
 *
 * The server works in that same state, so:
 * - The folder exists before the server starts. Its creation would otherwise pass for a late write.
 * - Its changes are not the server's, and servers for reads do not get it.
 * - A request that changes it is undone. A file server would otherwise let a caller alter the bodies of others, or damage
 *   the list that the library reads in each ledger.
 */
import { existsSync, lstatSync, mkdirSync, readdirSync, rmdirSync } from 'node:fs'
import { findWritten, hasSameStats, listEntries } from '../files.ts'
import { orElse } from '../machine.ts'
import type { AdapterOptions } from '../options.ts'

const FOLDER = 'hp-files'

export const UPLOADS_CHANGED = `the server has changed state/${FOLDER}/, which holds unfinished uploads: give the server a folder beside it`

export class UploadedBodies {
  readonly #isOn: boolean
  readonly #folder: string

  constructor({ maxbody }: AdapterOptions, stateDir: string) {
    this.#isOn = maxbody !== undefined
    this.#folder = `${stateDir}/${FOLDER}`
  }

  /** @param path relative to the state */
  has(path: string): boolean {
    return this.#isOn && (path === FOLDER || path.startsWith(`${FOLDER}/`))
  }

  /** Call this before each start of the server. */
  prepare(): void {
    if (this.#isOn && !existsSync(this.#folder)) mkdirSync(this.#folder)
  }

  /** Returns a test of whether the folder has changed since now. The library writes only after a ledger's last request. */
  watch(): () => boolean {
    if (!this.#isOn) return () => false
    const folder = this.#folder
    this.prepare()
    // The library leaves empty folders behind, which each request would have to list.
    for (const name of readdirSync(folder)) orElse(() => rmdirSync(`${folder}/${name}`), undefined)
    const list = () => listEntries(folder).set('', lstatSync(folder, { bigint: true }))
    const before = list()
    return () => orElse(() => findWritten(before, list(), hasSameStats).length > 0, true)
  }
}
