/**
 * Finds, measures and kills the processes of a contract that runs on Linux without a sandbox. A process can leave its
 * process group, so descendants are also tracked through /proc, and through the control group if there is one.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { Libc } from '../../base/system/libc.ts'
import { type ControlGroup, taskLimit } from './control-group.ts'
import { GONE_WAIT_MS, sendKill } from './kill.ts'
import { listDescendants, listGroup, type ProcessTotals, readUsage, sumUsage } from './process-tree.ts'

export type { ProcessTotals }

const DESCENDANTS_MAX = 10_000

/** Only a scan of all the machine's processes finds orphans. It runs once in this many polls. */
const FULL_POLL_EVERY = 10

/** The processes of one execution. */
export interface Processes {
  /** Sums their usage. Counting may stop beyond `max` processes, since this runs every few milliseconds. */
  measure(max: number): ProcessTotals
  /** Sends SIGKILL to all processes. Returns whether there were any. */
  kill(): boolean
  /** Kills the processes that outlived the leader, and waits until they can no longer write. */
  clear(): Promise<boolean>
}

/** The processes of one execution: the leader's group, and descendants that were seen to leave it. */
export class ProcessGroup implements Processes {
  readonly leader: number
  /** Descendants that left the process group, by pid. Their start time guards against pid reuse. */
  readonly #escaped = new Map<number, number>()
  readonly #group: ControlGroup | null
  readonly #libc: Partial<Libc>
  readonly #launcher: number | undefined
  #polls = 0

  /** @param launcher shares the control group, but does not count as a process of the contract */
  constructor(leader: number, group: ControlGroup | null = null, libc: Partial<Libc> = {}, launcher?: number) {
    this.#launcher = launcher
    this.leader = leader
    this.#group = group
    this.#libc = libc
  }

  measure(max: number): ProcessTotals {
    const most = taskLimit({ processes: max }) + 1
    const pids = new Set(this.#scan(most))
    // The control group lists every process except zombies.
    if (this.#group !== null) for (const pid of this.#group.pids().slice(0, most)) pids.add(pid)
    else if (this.#polls++ % FULL_POLL_EVERY === 1) for (const { pid } of listGroup(this.leader)) pids.add(pid)
    if (this.#launcher !== undefined) pids.delete(this.#launcher)
    return sumWithin(pids, max)
  }

  /** Lists the leader and its descendants, and remembers those that have left its process group. */
  #scan(max: number): number[] {
    const pids = listDescendants(this.leader, max)
    for (const pid of pids) {
      const usage = pid === this.leader ? null : readUsage(pid)
      if (usage !== null && usage.group !== this.leader) this.#escaped.set(pid, usage.startTicks)
    }
    return pids
  }

  kill(): boolean {
    let killed = this.#group?.kill() ?? false
    this.#scan(DESCENDANTS_MAX)
    killed = sendKill(-this.leader) || killed
    this.#forgetEnded()
    for (const pid of this.#escaped.keys()) killed = sendKill(pid) || killed
    return killed
  }

  /** Escaped orphans may have become the node's children, so the node has to reap them. */
  #forgetEnded(): void {
    for (const [pid, startTicks] of this.#escaped) {
      const usage = readUsage(pid)
      const isSame = usage?.startTicks === startTicks
      if (isSame && usage.isAlive) continue
      if (isSame) this.#libc.wait?.(pid)
      this.#escaped.delete(pid)
    }
  }

  async clear(): Promise<boolean> {
    // Zombies are reaped first, because `kill` would report them as survivors.
    this.#libc.waitForGroup?.(this.leader)
    if (!this.kill()) return false
    await this.#group?.clear()
    const deadline = Date.now() + GONE_WAIT_MS
    while (this.#hasLeft() && Date.now() < deadline) {
      sendKill(-this.leader)
      await delay(2)
    }
    this.#libc.waitForGroup?.(this.leader)
    return true
  }

  #hasLeft(): boolean {
    this.#forgetEnded()
    return this.#escaped.size > 0 || listGroup(this.leader).length > 0
  }
}

/** Sums the usage of processes. Zombies count only beyond the task limit, where they could hide live processes. */
export function sumWithin(pids: Iterable<number>, max: number, read = readUsage): ProcessTotals {
  const all = [...pids]
  const totals = sumUsage(all, read)
  return all.length > taskLimit({ processes: max }) ? { ...totals, count: all.length } : totals
}
