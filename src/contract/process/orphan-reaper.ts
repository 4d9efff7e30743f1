import { isMainThread } from 'node:worker_threads'
import { type BoundLibc, hasCalls } from '../../base/system/libc.ts'
import { listChildren, readUsage } from './process-tree.ts'
import { isAwaited } from './start.ts'

const POLL_EVERY_MS = 1_000

/** Counts the active reapers, since one program may run several nodes. */
let activeReapers = 0

/**
 * Reaps the zombies that contracts leave behind. A container may have no init that does it, and each zombie counts
 * against the container's process limit.
 */
export class OrphanReaper {
  readonly #libc: BoundLibc
  /** The start time of each zombie seen at the last poll, by pid. */
  #dead = new Map<number, number>()
  #timer: NodeJS.Timeout | null = null

  constructor(libc: BoundLibc) {
    this.#libc = libc
  }

  /** Makes this process a subreaper, and starts polling. Idempotent. */
  start(): void {
    // Orphans go to the main thread, and only that thread knows which children it awaits itself.
    if (!isMainThread || this.#timer !== null || !hasCalls(this.#libc, 'adoptOrphans')) return
    this.#libc.adoptOrphans(true)
    activeReapers++
    this.#timer = setInterval(() => this.poll(), POLL_EVERY_MS)
    this.#timer.unref()
  }

  /**
   * Reaps the zombies that the previous poll already saw. The event loop must turn between two polls, so that Node.js
   * reaps its own children first.
   */
  poll(): void {
    const session = readUsage(process.pid)?.session
    const dead = new Map<number, number>()
    for (const pid of listChildren(process.pid)) {
      if (isAwaited(pid)) continue
      const usage = readUsage(pid)
      // Every contract has a session of its own.
      if (usage?.state !== 'Z' || usage.session === session) continue
      if (this.#dead.get(pid) === usage.startTicks) this.#libc.wait(pid)
      else dead.set(pid, usage.startTicks)
    }
    this.#dead = dead
  }

  /** Idempotent. */
  stop(): void {
    if (this.#timer === null) return
    clearInterval(this.#timer)
    this.#timer = null
    if (--activeReapers === 0) this.#libc.adoptOrphans?.(false)
  }
}
