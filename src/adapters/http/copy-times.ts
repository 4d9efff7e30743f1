/**
 * Gives the entries of a read server's copy of the state (state-copy.ts) their agreed modification times (file-times.ts).
 * Reads run without the tracer, so these become the real ones.
 */
import * as fs from 'node:fs'
import type { Entries } from '../files.ts'
import { orElse } from '../machine.ts'
import type { FolderWatch } from './folder-watch.ts'
import { hasTime, keyOf, setTime, TimeRecord } from './time-record.ts'

export class CopyTimes {
  /** By path. Empty if the state has no record. */
  #agreed = new Map<string, { key: string; timeNs: bigint }>()
  /** The entries that have the agreed content, but may have another time. */
  readonly #undated = new Set<string>()

  get areAgreed(): boolean {
    return this.#agreed.size > 0
  }

  /** Reads the record again. Returns the entries, other than folders, that have got a new time. */
  look(stateDir: string, entries: Entries): string[] {
    const [record, before] = [TimeRecord.read(stateDir), this.#agreed]
    const changed: string[] = []
    this.#agreed = new Map()
    if (record === null) return changed
    for (const path of ['', ...entries.keys()]) {
      const old = before.get(path)
      const key = old?.key ?? keyOf(path)
      const { timeNs } = record.get(key)
      this.#agreed.set(path, { key, timeNs })
      if (timeNs === old?.timeNs) continue
      if (entries.get(path)?.isDirectory() === false) changed.push(path)
      else this.#undated.add(path)
    }
    return changed
  }

  /** Dates a file that has just been copied. It then looks unread (passing-writes.ts). */
  dateNew(root: string, path: string): void {
    const agreed = this.#agreed.get(path)
    if (agreed !== undefined) setTime(`${root}/${path}`, agreed.timeNs)
  }

  noteUndated(path: string): void {
    if (this.#agreed.has(path)) this.#undated.add(path)
  }

  noteFolders(entries: Entries): void {
    this.noteUndated('')
    for (const [path, stats] of entries) if (stats.isDirectory()) this.noteUndated(path)
  }

  /**
   * Dates what has been noted, and returns true if a file was among it. A file that was written since the last scan stays,
   * so that the next scan finds it.
   */
  repair(watch: FolderWatch): boolean {
    let hasDatedFile = false
    for (const path of this.#undated) {
      const [place, agreed] = [`${watch.root}/${path}`, this.#agreed.get(path)]
      const stats = orElse(() => fs.lstatSync(place, { bigint: true }), undefined)
      if (agreed === undefined || stats === undefined || hasTime(stats, agreed.timeNs)) continue
      if (!stats.isDirectory() && !watch.isAsSeen(path)) continue
      // A timer of the server may have removed it just now.
      orElse(() => setTime(place, agreed.timeNs, stats.atimeNs), undefined)
      if (!stats.isDirectory() && fs.existsSync(place)) watch.update([path])
      hasDatedFile ||= !stats.isDirectory()
    }
    this.#undated.clear()
    return hasDatedFile
  }
}
