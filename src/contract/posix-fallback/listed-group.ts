/** Measures and kills a contract's processes on systems without /proc, such as macOS, by polling ps(1). */

import { setTimeout as delay } from 'node:timers/promises'
import type { BoundLibc } from '../../base/system/libc.ts'
import { GONE_WAIT_MS, sendKill } from '../process/kill.ts'
import type { Processes, ProcessTotals } from '../process/process-group.ts'
import { type ListedProcess, listProcesses } from './ps.ts'

/** A run of ps takes tens of milliseconds. Most executions are over before the first one. */
export const LIST_EVERY_MS = 250

/** The processes of one execution as ps(1) shows them: the leader's group, and descendants that were seen to leave it. */
export class ListedGroup implements Processes {
  readonly #leader: number
  readonly #libc: BoundLibc
  /** The CPU time of every process that was ever seen, by identity. ps omits those that have exited. */
  readonly #cpuSeconds = new Map<string, number>()
  /** The live processes of the last list. */
  #members: ListedProcess[] = []
  #listing: Promise<unknown> = Promise.resolve()
  #listedMs = performance.now()
  #nextListMs = performance.now() + LIST_EVERY_MS

  constructor(leader: number, libc: BoundLibc) {
    this.#leader = leader
    this.#libc = libc
  }

  /** Returns the figures of the last list, and asks for a new list when one is due. */
  measure(): ProcessTotals {
    if (performance.now() >= this.#nextListMs) {
      this.#nextListMs = Number.POSITIVE_INFINITY
      this.#listing = this.#list().then(() => {
        this.#nextListMs = performance.now() + LIST_EVERY_MS
      })
    }
    const residentBytes = sum(this.#members.map((member) => member.residentBytes))
    const cpuSeconds = sum([...this.#cpuSeconds.values()])
    // ps does not report which pages are shared, so the processes are treated as if they were one.
    const count = this.#members.length
    return { pids: [], count, residentBytes, largestBytes: residentBytes, cpuSeconds, measuredMs: this.#listedMs }
  }

  /** Processes outside the group are left to `clear`, since their pids are only safe to use after a fresh list. */
  kill(): boolean {
    return sendKill(-this.#leader)
  }

  async clear(): Promise<boolean> {
    const hadMembers = this.#killGroup()
    await this.#listing
    if (!hadMembers && this.#members.every(({ group }) => group === this.#leader)) return false
    const endMs = performance.now() + GONE_WAIT_MS
    while ((await this.#killListed()) && performance.now() < endMs) await delay(2)
    return true
  }

  /** Returns whether any process was left. */
  async #killListed(): Promise<boolean> {
    if (!(await this.#list())) return this.#killGroup()
    this.#killGroup()
    for (const { pid } of this.#members) sendKill(pid)
    return this.#members.length > 0
  }

  /** A node that is process 1 of its container has to reap the orphans itself. */
  #killGroup(): boolean {
    this.#libc.waitForGroup(this.#leader)
    return this.kill()
  }

  /** Returns false if ps has failed. */
  async #list(): Promise<boolean> {
    const askedMs = performance.now()
    const all = await listProcesses()
    if (all === null) return false
    this.#listedMs = askedMs
    const members = new Set(
      all.filter(({ group, identity }) => group === this.#leader || this.#cpuSeconds.has(identity))
    )
    // The loop also visits the members that it adds.
    for (const { pid } of members) for (const child of all) if (child.parent === pid) members.add(child)
    for (const { identity, cpuSeconds } of members)
      this.#cpuSeconds.set(identity, Math.max(cpuSeconds, this.#cpuSeconds.get(identity) ?? 0))
    this.#members = [...members].filter(({ isZombie }) => !isZombie)
    return true
  }
}

const sum = (numbers: number[]): number => numbers.reduce((total, number) => total + number, 0)
