/** Takes back what a failed request has written. The node can only take back a whole ledger. */
import * as fs from 'node:fs'
import { bytesOfFiles, type Entries, findWritten, listEntries } from './files.js'

/** The state is read before each request, so only a small one is. The bounds depend on nothing but the state. */
export const UNDO = { bytes: 16 * 1024 * 1024, entries: 2048 }

/** The state as it was before a request. */
export class UndoPoint {
  readonly #root: string
  readonly #entries: Entries | null
  /** The content of each file and link. Null if the state is too large. */
  readonly #contents: Map<string, Buffer> | null = null

  constructor(root: string) {
    this.#root = root
    this.#entries = listEntries(root, UNDO.entries)
    if (this.#entries === null || bytesOfFiles(this.#entries) > UNDO.bytes) return
    this.#contents = new Map()
    for (const [path, stats] of this.#entries) {
      const content = this.#read(path, stats)
      if (content !== null) this.#contents.set(path, content)
    }
  }

  /** False if the state is too large to be put back. */
  get isWhole(): boolean {
    return this.#contents !== null
  }

  /** True if nothing was written since. A small state is compared by content, since file times are coarse. */
  isUnchanged(): boolean {
    const [before, now] = [this.#entries, listEntries(this.#root, UNDO.entries)]
    if (before === null || now === null || before.size !== now.size) return false
    if (!this.isWhole) return findWritten(before, now).length === 0
    return [...now].every(([path, stats]) => this.#isSame(path, stats))
  }

  /** Puts the state back, and returns false if that is not possible. No process of the program may be left. */
  restore(): boolean {
    if (this.#entries === null || this.#contents === null) return this.isUnchanged()
    const now = listEntries(this.#root)
    const changed = [...now].filter(([path, stats]) => !this.#isSame(path, stats)).map(([path]) => path)
    for (const path of changed.reverse()) {
      fs.rmSync(`${this.#root}/${path}`, { recursive: true, force: true })
      now.delete(path)
    }
    for (const [path, stats] of this.#entries) {
      if (now.has(path)) continue
      const [place, content] = [`${this.#root}/${path}`, this.#contents.get(path)]
      if (stats.isDirectory()) fs.mkdirSync(place)
      else if (content !== undefined && stats.isSymbolicLink()) fs.symlinkSync(content, place)
      else if (content !== undefined) fs.writeFileSync(place, content, { mode: Number(stats.mode) })
    }
    return true
  }

  #isSame(path: string, now: fs.BigIntStats): boolean {
    const before = this.#entries?.get(path)
    if (before === undefined) return false
    if (before.isDirectory()) return now.isDirectory()
    if (before.mode !== now.mode || before.size !== now.size) return false
    const content = this.#contents?.get(path)
    return content !== undefined && this.#read(path, now)?.equals(content) === true
  }

  #read(path: string, stats: fs.BigIntStats): Buffer | null {
    const place = `${this.#root}/${path}`
    if (stats.isSymbolicLink()) return fs.readlinkSync(place, 'buffer')
    return stats.isFile() ? fs.readFileSync(place) : null
  }
}
