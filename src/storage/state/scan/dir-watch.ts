/**
 * The inotify bookkeeping for one directory of the state, which lets a scan skip even the stat call for entries that
 * nothing has touched. watcher.ts owns the tree of these objects.
 *
 * Invariant: each entry is either polled, which means that the next scan checks it, or watched, which means that any
 * change raises an event that makes it polled. A directory counts as watched only if none of its entries is polled.
 */

import fs from 'node:fs'
import { hasNoWriter, IN, type Inotify } from '../../../base/system/inotify.ts'
import { OPEN_READ } from '../disk/files.ts'
import { compareNames } from '../tree/name-map.ts'
import { decodeText } from '../tree/tree.ts'
import { hasSameStat, isTrackedDir, type Tracked, type TrackedDir, type TrackedFile } from './tracked.ts'

export type Listener = (mask: number, name: Buffer) => void

/** What the directories of a watched tree share. */
export interface Watches {
  readonly inotify: Inotify
  /** The number of the current scan. */
  readonly scans: number
  readonly hasRoom: boolean
  /** Returns the id of the watch, or undefined if the path cannot be watched now. */
  add(path: string, mask: number, listener: Listener): number | undefined
  remove(id: number): void
}

const NAME_EVENTS = IN.CREATE | IN.DELETE | IN.MOVED_FROM | IN.MOVED_TO
const DIR_MASK = NAME_EVENTS | IN.ATTRIB | IN.DELETE_SELF | IN.MOVE_SELF | IN.ONLYDIR
/** Writes through a mapping raise no event, so merely opening a file ends its watch. */
const FILE_MASK = IN.OPEN | IN.MODIFY | IN.CLOSE_WRITE | IN.ATTRIB | IN.ONESHOT
/** Adding a watch costs about as much as checking the file this many times. */
const WATCH_COST_SCANS = 4
/** A watch that failed or did not pay off is retried after this many scans. */
export const RETRY_SCANS = 64

/** Returns the number of scans to wait before replacing a watch that lasted `lifetime` scans. */
export function backoff(lifetime: number): number {
  return lifetime < WATCH_COST_SCANS ? RETRY_SCANS : 1
}

/**
 * Tracks which entries of one directory a scan must check. Every file has its own watch, because a directory gets no
 * event for a write through a hard link elsewhere.
 */
export class DirWatch {
  readonly #watches: Watches
  readonly #path: string
  readonly #onChange: (isGone: boolean) => void
  readonly #id: number | undefined
  /** The names to check, each with the first scan that may give it a watch. */
  readonly #polled = new Map<string, number>()
  /** The watched subdirectories, and the watch ids of files. */
  readonly #watched = new Map<string, DirWatch | number>()
  #needsListing = true
  #hasNamedEvents = false
  #mayListAhead = true

  private constructor(watches: Watches, path: string, onChange: (isGone: boolean) => void) {
    this.#watches = watches
    this.#path = path
    this.#onChange = onChange
    this.#id = watches.add(path, DIR_MASK, (mask, name) => this.#onEvent(mask, name))
  }

  /** @param onChange called for each event in or below the directory */
  static open(watches: Watches, path: string, onChange: (isGone: boolean) => void): DirWatch | undefined {
    const watch = new DirWatch(watches, path, onChange)
    return watch.#id === undefined ? undefined : watch
  }

  /** Returns the names to check, or undefined if the directory must be listed. Each name must be passed to `checked`. */
  namesToCheck(): string[] | undefined {
    const needsListing =
      this.#needsListing || (this.#hasNamedEvents && !this.#watches.inotify.hasExactNames(this.#path))
    this.#needsListing = false
    this.#hasNamedEvents = false
    if (!needsListing) return [...this.#polled.keys()].sort(compareNames)
    this.#clear()
    return undefined
  }

  /** Returns the watch of a subdirectory. The watch must exist before the subdirectory is listed. */
  enter(name: string): DirWatch | undefined {
    const known = this.#watched.get(name)
    if (known instanceof DirWatch) return known
    const watch = DirWatch.open(this.#watches, `${this.#path}/${name}`, (isGone) => this.#poll(name, isGone))
    if (watch !== undefined) this.#watched.set(name, watch)
    return watch
  }

  /** Takes note of what the scan found under a name, and stops polling the name if a watch can cover it. */
  checked(name: string, found: Tracked | undefined, isUnchanged: boolean): void {
    if (this.#cover(name, found, isUnchanged)) this.#polled.delete(name)
    else if (!this.#polled.has(name)) this.#polled.set(name, 0)
  }

  /**
   * Watches a file between two scans, if it is still what the last scan found. Anything else stays polled.
   *
   * @param last this directory in the result on which the next scan builds
   */
  watchAhead(last: TrackedDir, [name = '', ...rest]: readonly string[]): void {
    if (this.#needsListing && this.#mayListAhead) this.#listAhead(last)
    const known = last.children.get(name)
    if (this.#needsListing || known === undefined || !this.#polled.has(name)) return
    if (isTrackedDir(known)) {
      const watch = this.enter(name)
      if (watch === undefined) return
      watch.watchAhead(known, rest)
      if (watch.#needsNoScan()) this.#polled.delete(name)
    } else if (known.node.kind === 'file') {
      this.#polled.set(name, 0)
      this.checked(name, known, true)
    }
  }

  /** Polls every name that exists or has existed, which finds all that a listing by the next scan would. */
  #listAhead(last: TrackedDir): void {
    this.#mayListAhead = false
    const names = fs.readdirSync(this.#path, 'buffer').map((name) => decodeText(name))
    if (!names.every((name) => name !== undefined)) return
    this.#clear()
    for (const name of [...names, ...last.children.keys()]) this.#polled.set(name, 0)
    this.#needsListing = false
    // In a directory that folds case, a name that is gone may still lead to a file.
    this.#hasNamedEvents ||= !this.#watches.inotify.hasExactNames(this.#path)
  }

  #needsNoScan(): boolean {
    if (this.#polled.size > 0 || this.#needsListing || this.#hasNamedEvents) return false
    // A scan also restores a directory's permissions.
    return (fs.lstatSync(this.#path).mode & 0o7700) === 0o700
  }

  #cover(name: string, found: Tracked | undefined, isUnchanged: boolean): boolean {
    // A symlink changes only by being replaced, which the directory's own watch reports.
    if (found === undefined || found.node.kind === 'link') return true
    if (isTrackedDir(found)) {
      const watch = this.#watched.get(name)
      return watch instanceof DirWatch && watch.#polled.size === 0
    }
    const { scans, hasRoom } = this.#watches
    // A changed file would lose its watch immediately, because the commit opens it.
    if (!isUnchanged || found.trust !== 'always' || !hasRoom || scans < (this.#polled.get(name) ?? 0)) return false
    if (this.#watchFile(name, found)) return true
    this.#unwatch(name)
    this.#polled.set(name, scans + RETRY_SCANS)
    return false
  }

  /** The order leaves no gap: the watch reports later writers, the lease finds current ones, and the stat past ones. */
  #watchFile(name: string, file: TrackedFile): boolean {
    const path = `${this.#path}/${name}`
    let fd: number | undefined
    try {
      fd = fs.openSync(path, OPEN_READ)
      const id = this.#watches.add(path, FILE_MASK, this.#onFileEvent.bind(this, name, this.#watches.scans))
      if (id === undefined) return false
      this.#watched.set(name, id)
      return hasNoWriter(fd) && hasSameStat(file, fs.fstatSync(fd, { bigint: true }))
    } catch {
      // Watching is optional. The file stays polled, and the scan reports any error that matters.
      return false
    } finally {
      if (fd !== undefined) fs.closeSync(fd)
    }
  }

  #onFileEvent(name: string, watchedSince: number): void {
    const { scans } = this.#watches
    this.#polled.set(name, scans + backoff(scans - watchedSince))
    this.#poll(name, true)
  }

  #onEvent(mask: number, nameBytes: Buffer): void {
    const name = decodeText(nameBytes)
    if (name === '') this.#onChange((mask & IN.ATTRIB) === 0)
    else if (name === undefined) {
      // Only a listing can reject a name that is not UTF-8.
      this.#needsListing = true
      this.#onChange(false)
    } else {
      this.#hasNamedEvents = true
      this.#poll(name, (mask & NAME_EVENTS) !== 0 || !(this.#watched.get(name) instanceof DirWatch))
    }
  }

  #poll(name: string, endsWatch: boolean): void {
    if (endsWatch) this.#unwatch(name)
    if (!this.#polled.has(name)) this.#polled.set(name, 0)
    this.#onChange(false)
  }

  #unwatch(name: string): void {
    const watch = this.#watched.get(name)
    this.#watched.delete(name)
    if (watch instanceof DirWatch) watch.#clear()
    const id = watch instanceof DirWatch ? watch.#id : watch
    if (id !== undefined) this.#watches.remove(id)
  }

  #clear(): void {
    for (const name of this.#watched.keys()) this.#unwatch(name)
    this.#polled.clear()
  }
}
