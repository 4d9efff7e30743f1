/**
 * Keeps an inotify watch on each folder of the state that is not a library's store, and one on the file of marks.
 * Watches are added only between executions. Without inotify, it compares the files' stat data around each execution.
 */

import fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { Logger } from 'pino'
import { IN, Inotify } from '../../base/system/inotify.ts'
import { usesLinux } from '../../base/system/platform.ts'
import { messageOf, orElse } from '../../base/util/thrown.ts'

const STORES = /^(kv|kv\.tree|hp-files|hp-jobs|migrations\.(count|sums|tokens|fingerprints|earlier))$/
const DATABASE = /^db\.sqlite(-wal|-shm|-journal)?$/
const CHANGES = IN.MODIFY | IN.ATTRIB | IN.CREATE | IN.DELETE | IN.MOVED_FROM | IN.MOVED_TO | IN.EXCL_UNLINK
/** The state's scanner takes half of the user's watches. */
const WATCH_SHARE = 1 / 4

/** Whether this entry of `state/` is the program's, and not one that its library undoes. */
export const isOwnEntry = (name: string, hasDatabase = false): boolean =>
  !STORES.test(name) && !(hasDatabase && DATABASE.test(name))

const entryOf = (path: string): string => path.split('/', 1)[0] as string

interface Listener {
  onMark(): void
  onTouch(): void
  /** @param entry the first part of the path, which is relative to the state */
  onChange(path: string, entry: string, mask: number): void
}

export class ProgramFolders {
  readonly #dir: string
  readonly #log: Logger
  #inotify: Inotify | null = null
  #canWatch = usesLinux()
  #closing: Promise<unknown> = Promise.resolve()
  readonly #paths = new Map<number, string>()
  #marksId = -1
  #inode: number | undefined
  /** True if the watches may no longer fit the folders. */
  #isStale = true
  readonly #newFolders = new Set<string>()
  readonly #movedFolders = new Set<string>()
  /** The entries of `state/` that have existed since the watches began. Only two kinds matter, so that this stays small. */
  readonly #seen = { database: false, other: false }
  /** The stat data before the execution, if there are no watches. */
  #stamps: Map<string, string> | null = null

  constructor(dir: string, log: Logger) {
    this.#dir = dir
    this.#log = log
  }

  begin(marksFd: number): void {
    try {
      if (this.#canWatch) this.#marksId = this.#update().addOpenFile(marksFd, IN.MODIFY | IN.ATTRIB)
    } catch (error) {
      this.#log.info(`the program's files cannot be watched, so each ledger checks them all: ${messageOf(error)}`)
      this.#canWatch = false
      void this.close()
    }
    this.#stamps = this.#canWatch ? null : this.#readStamps()
  }

  /** Delivers the events since `begin`, and returns false if the later ones are missing. */
  read(listener?: Listener): boolean {
    const isComplete = this.#inotify?.read((id, mask, name) => {
      if (id === this.#marksId && mask & IN.MODIFY) listener?.onMark()
      if (id === this.#marksId && mask & IN.ATTRIB) listener?.onTouch()
      const folder = this.#paths.get(id)
      if (mask & IN.IGNORED) this.#paths.delete(id)
      if (folder === '' && mask & IN.IGNORED) this.#isStale = true
      if (folder === undefined || name.length === 0) return
      const path = join(folder, name.toString())
      const entry = entryOf(path)
      if (!isOwnEntry(entry)) return
      this.#noteEntry(entry)
      if (mask & IN.ISDIR && mask & (IN.CREATE | IN.MOVED_TO)) this.#newFolders.add(path)
      if (mask & IN.ISDIR && mask & IN.MOVED_FROM) this.#movedFolders.add(path)
      listener?.onChange(path, entry, mask)
    })
    if (!isComplete) this.#isStale = true
    return isComplete ?? false
  }

  /** Whether the execution may have changed a file of the program's own, for when events are missing. */
  mayHaveChanged(hasDatabase: boolean): boolean {
    const before = this.#stamps
    if (before === null) {
      for (const { name } of this.#list('')) this.#noteEntry(name)
      return this.#seen.other || (this.#seen.database && !hasDatabase)
    }
    const after = this.#readStamps()
    const hasChanged = (path: string) => before.get(path) !== after.get(path) && isOwnEntry(entryOf(path), hasDatabase)
    return before.keys().some(hasChanged) || after.keys().some(hasChanged)
  }

  async close(): Promise<void> {
    this.#closing = Promise.all([this.#closing, this.#inotify?.close()]).then(() => {})
    this.#inotify = null
    this.#isStale = true
    await this.#closing
  }

  /** Empties the queue, and watches the folders that the last execution, a rollback or a copy of the state has made. */
  #update(): Inotify {
    this.read()
    const inode = fs.lstatSync(this.#dir, { throwIfNoEntry: false })?.ino
    if (this.#isStale || inode !== this.#inode) {
      void this.close()
      this.#paths.clear()
      this.#newFolders.clear()
      this.#newFolders.add('')
      this.#seen.database = this.#seen.other = false
    }
    this.#inotify ??= new Inotify(null)
    this.#inode = inode
    this.#isStale = false
    this.#unwatchMoved(this.#inotify)
    for (const folder of this.#newFolders) {
      const place = join(this.#dir, folder)
      if (!orElse(() => fs.lstatSync(place).isDirectory(), false)) continue
      if (this.#paths.size > this.#inotify.userWatchesMax * WATCH_SHARE)
        throw new Error('raise fs.inotify.max_user_watches')
      this.#paths.set(this.#inotify.add(place, CHANGES), folder)
      for (const entry of this.#list(folder)) {
        if (folder === '') this.#noteEntry(entry.name)
        if (entry.isDirectory()) this.#newFolders.add(join(folder, entry.name))
      }
    }
    this.#newFolders.clear()
    return this.#inotify
  }

  /** A watch follows its folder, even out of the state. Where that has arrived within the state, it counts as new. */
  #unwatchMoved(inotify: Inotify): void {
    if (this.#movedFolders.size === 0) return
    const hasMoved = (path: string): boolean =>
      path !== '.' && (this.#movedFolders.has(path) || hasMoved(dirname(path)))
    for (const [id, path] of this.#paths) {
      if (!hasMoved(path)) continue
      inotify.remove(id)
      this.#paths.delete(id)
    }
    this.#movedFolders.clear()
  }

  #noteEntry(name: string): void {
    this.#seen[DATABASE.test(name) ? 'database' : 'other'] = true
  }

  /** A folder that cannot be listed fails the execution at the state's scan. */
  #list(folder: string): fs.Dirent[] {
    const entries = orElse(() => fs.readdirSync(join(this.#dir, folder), { withFileTypes: true }), [])
    return folder === '' ? entries.filter(({ name }) => isOwnEntry(name)) : entries
  }

  #readStamps(): Map<string, string> {
    const stamps = new Map<string, string>()
    const folders = ['']
    for (const folder of folders) {
      for (const entry of this.#list(folder)) {
        const path = join(folder, entry.name)
        const stats = orElse(() => fs.lstatSync(join(this.#dir, path), { bigint: true }), null)
        stamps.set(path, `${stats?.ino} ${stats?.size} ${stats?.ctimeNs}`)
        if (entry.isDirectory()) folders.push(path)
      }
    }
    return stamps
  }
}
