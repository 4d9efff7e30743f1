/**
 * Uses inotify to make a scan's cost independent of the number of untouched files. This file manages the inotify
 * instance, its budget of watches, and the fallback to full scans. dir-watch.ts tracks the single entries.
 */

import fs from 'node:fs'
import type { Logger } from 'pino'
import { Inotify } from '../../../base/system/inotify.ts'
import { errorCodeOf, messageOf } from '../../../base/util/thrown.ts'
import { backoff, DirWatch, type Listener, RETRY_SCANS, type Watches } from './dir-watch.ts'
import type { TrackedDir } from './tracked.ts'

/** Checking every entry of a smaller state costs no more than watching it. */
export const WATCHED_ENTRIES_MIN = 16
/** The watches of a large state are added over several scans, so that no single ledger waits long. */
const NEW_WATCHES_MAX = 20_000
/** The node leaves the remaining watches to the other programs of its user. */
const WATCH_SHARE = 1 / 2

/**
 * Learns from the kernel which entries of the state directory a scan may skip. In any doubt the watcher drops all its
 * watches, and the scan checks every entry. protocols/storage.md explains why no change is missed.
 */
export class Watcher {
  readonly #dir: string
  readonly #log: Logger
  readonly #share: number
  #session: Session | undefined
  #scans = 0
  /** The first scan adds no watches, because a starting node should not be delayed and a command scans only once. */
  #startAt = 2
  /** Lowered when the user runs out of watches. */
  #watchesMax = Number.POSITIVE_INFINITY
  #capacity: number | null = null
  /** True if only a scan may start the next session. */
  #hasFailed = false
  #lastNotice: string | undefined
  #closing: Promise<unknown> = Promise.resolve()

  /** @param share the part of the user's watches that this watcher may take */
  constructor(dir: string, log: Logger, share = WATCH_SHARE) {
    this.#share = share
    this.#dir = dir
    this.#log = log
  }

  /**
   * Returns the watch of the top directory, if there is one. The scan must build on the result of the previous scan.
   * If it does not, or if it fails, the caller must call `reset`.
   *
   * @param entries how many entries the previous scan found
   * @param counts false for the check before an execution. Pauses are counted in scans, and assume one for each ledger.
   */
  beginScan(entries: number, counts = true): DirWatch | undefined {
    if (counts) this.#scans++
    try {
      if (this.#session !== undefined) {
        if (counts) this.#session.scans++
        this.#catchUp(this.#session)
      }
      if (this.#session === undefined && this.#scans >= this.#startAt && entries >= WATCHED_ENTRIES_MIN) this.#start()
    } catch (error) {
      this.#notify(`the state directory cannot be watched, so each ledger checks all its files: ${messageOf(error)}`)
      this.#stop(RETRY_SCANS)
    }
    return this.#session?.top
  }

  /**
   * Watches these files between two scans, so that no ledger has to. That is needed after a start, and after the node
   * has read them itself, which ends their watches.
   *
   * @param last the result on which the next scan builds
   */
  watchAhead(last: TrackedDir, files: readonly string[]): void {
    if (this.#hasFailed || last.entries < WATCHED_ENTRIES_MIN) return
    try {
      if (this.#session !== undefined) this.#catchUp(this.#session)
      const session = this.#session ?? this.#start()
      for (const file of files) if (session.hasRoom) session.top?.watchAhead(last, file.split('/'))
    } catch {
      // A scan tries again, and reports the cause.
      this.#hasFailed = true
      this.reset()
    }
  }

  /** How many entries can have a watch. Null until watching has begun, and where it is impossible. */
  get capacity(): number | null {
    return this.#capacity
  }

  /** Makes the next scan check every entry. */
  reset(): void {
    this.#stop(2)
  }

  async close(): Promise<void> {
    this.reset()
    await this.#closing
  }

  #start(): Session {
    this.#session = new Session(this.#dir, this.#watchesMax, this.#share)
    this.#capacity = Math.floor(this.#session.watchesMax)
    this.#hasFailed = this.#session.top === undefined
    return this.#session
  }

  #catchUp(session: Session): void {
    if (session.isExhausted) this.#watchesMax = Math.max(WATCHED_ENTRIES_MIN, session.size * WATCH_SHARE)
    if (session.isExhausted || session.isFull) {
      this.#notify('each ledger checks the files of the state that have no watch: raise fs.inotify.max_user_watches')
    }
    if (!session.catchUp()) this.#stop(backoff(session.scans))
  }

  #stop(pauseScans: number): void {
    if (this.#session !== undefined) {
      const closed = this.#session.inotify.close()
      this.#closing = this.#closing.then(() => closed)
    }
    this.#session = undefined
    this.#startAt = this.#scans + pauseScans
  }

  #notify(notice: string): void {
    if (notice !== this.#lastNotice) this.#log.info(notice)
    this.#lastNotice = notice
  }
}

/** An inotify instance and its watches. A session lasts until an event may have been lost. */
class Session implements Watches {
  readonly inotify: Inotify
  readonly top: DirWatch | undefined
  readonly watchesMax: number
  scans = 0
  /** True once the kernel has refused a watch, because the user has none left. */
  isExhausted = false
  readonly #dir: string
  readonly #identity: string | undefined
  readonly #listeners = new Map<number, Listener>()
  #addedInScan = 0
  #isBroken = false

  constructor(dir: string, watchesMax: number, share: number) {
    this.#dir = dir
    this.#identity = identify(dir)
    this.inotify = new Inotify(dir)
    this.watchesMax = Math.min(watchesMax, this.inotify.userWatchesMax * share)
    this.top = DirWatch.open(this, dir, (isGone) => {
      this.#isBroken ||= isGone
    })
  }

  get size(): number {
    return this.#listeners.size
  }

  get isFull(): boolean {
    return this.size >= this.watchesMax
  }

  get hasRoom(): boolean {
    return !this.isFull && !this.isExhausted && this.#addedInScan < NEW_WATCHES_MAX
  }

  /** Hands all queued events to their watches. Returns false if the session must end. */
  catchUp(): boolean {
    this.#addedInScan = 0
    // When a parent is renamed or mounted over, the path leads to another directory without any event.
    if (this.top === undefined || this.isExhausted || identify(this.#dir) !== this.#identity) return false
    return this.inotify.drain((id, mask, name) => this.#listeners.get(id)?.(mask, name)) && !this.#isBroken
  }

  add(path: string, mask: number, listener: Listener): number | undefined {
    if (!this.hasRoom) return undefined
    this.#addedInScan++
    try {
      const id = this.inotify.add(path, mask)
      // An inode has only one watch. Meeting it under a second name means that it was moved during this scan.
      this.#isBroken ||= this.#listeners.has(id)
      this.#listeners.set(id, listener)
      return id
    } catch (error) {
      this.isExhausted = errorCodeOf(error) === 'ENOSPC'
      return undefined
    }
  }

  remove(id: number): void {
    this.#listeners.delete(id)
    this.inotify.remove(id)
  }
}

function identify(dir: string): string | undefined {
  const stat = fs.lstatSync(dir, { bigint: true, throwIfNoEntry: false })
  return stat && `${stat.dev}:${stat.ino}`
}
