/**
 * Enforces the limit on the disk space that a contract uses, without file system quotas. The supervisor polls it during
 * an execution, and checks once more after the exit.
 *
 * Counting all files is expensive, so the usual check is an estimate: the last count plus the growth of the whole file
 * system since. An execution waits for a count of many files only if that estimate exceeds the limit. Background counts
 * keep the estimate close. They may overlap with executions and rollbacks, so they never fail an execution themselves.
 */

import { setImmediate as immediate } from 'node:timers/promises'
import { measureDisk } from '../../base/system/disk-room.ts'
import { countDisk, FILE_BYTES } from './disk-count.ts'

/** How long one step of a count may block the event loop. */
const STEP_MS = 2
/** The pause between two steps of a background count. */
const PAUSE_MS = 10
/** How often the need for a background count is checked. */
const CHECK_MS = 1000
/**
 * A count expires, because space that other processes free can hide the contract's growth. It stays valid this long for
 * each step that it took, so a cheap count is repeated sooner.
 */
const FRESH_MS_PER_STEP = 1000
const FRESH_MS_MAX = 60_000
/** An execution itself renews an expired count of up to this many entries, which takes a step or two. */
const FEW_ENTRIES = 512
/** Less growth starts no background count, or a contract at its limit would be counted without end. */
const GROWTH_BYTES_MIN = 1024 * 1024

interface Count {
  bytes: number
  entries: number
  /** The used bytes of the whole file system when the count began. */
  held: number
  staleAtMs: number
}

interface Counting {
  steps: ReturnType<typeof countDisk>
  held: number
  freshMs: number
  isBackground: boolean
}

/** Measures the disk space that a contract fills in its directory. */
export class DiskUsage {
  readonly #dir: string
  #count: Count | null = null
  #counting: Counting | null = null
  /** True if a poll has counted while the contract could still write. */
  #isProvisional = false
  /** True if the files may have changed since the last count began. */
  #isChanged = false
  #limit = Number.POSITIVE_INFINITY
  #pids: readonly number[] = []
  /** Null unless counts are renewed in the background. */
  #timer: NodeJS.Timeout | null = null

  constructor(dir: string) {
    this.#dir = dir
  }

  /** The result of the last count, or null before the first. */
  get bytes(): number | null {
    return this.#count?.bytes ?? null
  }

  /** Counts in the background from now on. Without this call, executions make every count. */
  start(limit: number): void {
    this.#limit = limit
    if (this.#timer === null) this.#renew()
  }

  stop(): void {
    clearTimeout(this.#timer ?? undefined)
    this.#timer = null
    this.#cancel()
  }

  /** Polls a running contract. Returns the reason if it holds more than `limit` bytes. */
  poll(limit: number, pids: readonly number[]): string | null {
    this.#noteRun(limit, pids)
    if (this.#counting?.isBackground !== false) {
      if (!this.#isDue()) return null
      this.#cancel()
    }
    this.#isProvisional = true
    return this.#step(false) ? this.#judge() : null
  }

  /** Makes the final check, after the contract has exited. */
  async finish(limit: number): Promise<string | null> {
    this.#noteRun(limit, [])
    if (!this.#isProvisional && !this.#isDue()) return null
    // A count that began earlier has seen stale sizes.
    this.#cancel()
    this.#isProvisional = false
    while (!this.#step(false)) await immediate()
    return this.#judge()
  }

  #noteRun(limit: number, pids: readonly number[]): void {
    this.#limit = limit
    this.#pids = pids
    this.#isChanged = true
  }

  /** True if the execution needs a count of its own. */
  #isDue(): boolean {
    const count = this.#count
    if (count === null || count.bytes + this.#growthSince(count) > this.#limit) return true
    return performance.now() > count.staleAtMs && (count.entries <= FEW_ENTRIES || this.#timer === null)
  }

  #isRenewalDue(): boolean {
    const count = this.#count
    if (count === null || (this.#isChanged && performance.now() > count.staleAtMs)) return true
    // Ledgers, backups and copied states fill the same disk, and would soon carry the estimate past the limit.
    return this.#growthSince(count) > Math.max(GROWTH_BYTES_MIN, (this.#limit - count.bytes) / 2)
  }

  #renew(): void {
    try {
      if (this.#counting?.isBackground ?? this.#isRenewalDue()) this.#step(true)
    } catch {
      // The next execution counts for itself, and reports the error.
      this.#counting = this.#count = null
    }
    const pauseMs = this.#count === null ? 0 : PAUSE_MS
    this.#timer = setTimeout(() => this.#renew(), this.#counting?.isBackground ? pauseMs : CHECK_MS).unref()
  }

  #cancel(): void {
    this.#counting?.steps.return(null)
    this.#counting = null
  }

  /** True when a count is complete. */
  #step(isBackground: boolean): boolean {
    if (this.#counting === null) {
      const steps = countDisk(this.#dir, () => this.#pids)
      this.#counting = { steps, held: this.#heldNow(), freshMs: 0, isBackground }
      this.#isChanged = false
    }
    this.#counting.freshMs += FRESH_MS_PER_STEP
    const { steps, held, freshMs } = this.#counting
    const endMs = performance.now() + STEP_MS
    do {
      const next = steps.next()
      if (next.done !== true) continue
      this.#counting = null
      // An error has ended the count, so the next step starts another.
      if (!next.value) return false
      const { bytes, entries, isWhole } = next.value
      const before = this.#count ?? { bytes: 0, held }
      // Any growth since the last count may lie in hidden files.
      const most = isWhole ? bytes : Math.max(bytes, before.bytes + held - before.held)
      this.#count = { bytes: most, entries, held, staleAtMs: performance.now() + Math.min(freshMs, FRESH_MS_MAX) }
      return true
    } while (performance.now() < endMs)
    return false
  }

  #judge(): string | null {
    if ((this.#count?.bytes ?? 0) <= this.#limit) return null
    // A rollback follows.
    this.#isChanged = true
    return `disk limit of ${this.#limit} bytes`
  }

  #growthSince({ held }: Count): number {
    return Math.max(0, this.#heldNow() - held)
  }

  /** The used bytes of the whole file system. */
  #heldNow(): number {
    try {
      const { usedBytes, inodes, freeInodes } = measureDisk(this.#dir)
      return usedBytes + (inodes - freeInodes) * FILE_BYTES
    } catch {
      return 0
    }
  }
}
