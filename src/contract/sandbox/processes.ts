import { setTimeout as delay, setImmediate as immediate } from 'node:timers/promises'
import { measureDisk } from '../../base/system/disk-room.ts'
import type { BoundLibc } from '../../base/system/libc.ts'
import { type ControlGroup, taskLimit } from '../process/control-group.ts'
import { GONE_WAIT_MS, sendKill } from '../process/kill.ts'
import { type Processes, type ProcessTotals, sumWithin } from '../process/process-group.ts'
import { countNeighbours, listDescendants, type ProcessUsage, readUsage, sumUsage } from '../process/process-tree.ts'
import type { SandboxLaunch } from './launch.ts'
import { countSupervisors } from './types.ts'

const QUICK_POLLS = 20
const TMP_BYTES_PER_FILE = 4096
/** The sandbox's first process has one of these names. */
const FIRST_NAMES = ['bwrap', 'hp-launcher']

/** By pid, with null for a process that is gone. */
type Usages = Map<number, ProcessUsage | null>

const readUsages = (pids: number[]): Usages => new Map(pids.map((pid) => [pid, readUsage(pid)]))

/**
 * Measures and kills the processes in a sandbox, from outside. They all descend from its init process, and die with it.
 */
export class SandboxProcesses implements Processes {
  /** The bwrap process outside the sandbox. */
  readonly leader: number
  readonly #firstPid: () => number | null
  readonly #libc: BoundLibc
  readonly #group: ControlGroup | null
  readonly #supervisors: number
  /** The sandbox's init process. Its start time guards against pid reuse. */
  #first: { pid: number; startTicks: number } | null = null
  /** What the last walk has found, with the start times. */
  #listed = new Map<number, number>()

  constructor(leader: number, launch: SandboxLaunch, libc: BoundLibc, group: ControlGroup | null) {
    this.leader = leader
    this.#firstPid = () => launch.firstPid()
    this.#supervisors = countSupervisors(launch.method)
    this.#libc = libc
    this.#group = group
  }

  measure(max: number): ProcessTotals {
    const usages = this.#readListed() ?? this.#walk(max)
    const [init, ...pids] = usages.keys()
    // Until the contract's process exists, the init process may still see the host's /tmp.
    if (init === undefined || pids.length === 0) return sumUsage([])
    const totals = sumWithin(pids, max, (pid) => usages.get(pid) ?? null)
    // The init process has reaped the orphans, and holds their CPU time. It may also write in the contract's stead.
    const { cpuSeconds = 0, childrenCpuSeconds = 0 } = usages.get(init) ?? {}
    totals.cpuSeconds += cpuSeconds + childrenCpuSeconds
    return { ...totals, tmpBytes: measureTmp(init) }
  }

  /**
   * A walk reads a file for every thread, so it is spared while the sandbox has as many processes as the last walk found,
   * and all of those still exist. Returns null otherwise.
   */
  #readListed(): Usages | null {
    const [init] = this.#listed.keys()
    const hasAsMany = init !== undefined && countNeighbours(init) === this.#listed.size
    if (!hasAsMany) return null
    const usages = readUsages([...this.#listed.keys()])
    return [...usages].every(([pid, usage]) => usage?.startTicks === this.#listed.get(pid)) ? usages : null
  }

  /** Finds the init process and its descendants. */
  #walk(max: number): Usages {
    const first = this.#find()
    const all = first === null ? [] : listDescendants(first, taskLimit({ processes: max }) + this.#supervisors + 1)
    const usages = readUsages(all.slice(this.#supervisors - 1))
    this.#listed = new Map([...usages].map(([pid, usage]) => [pid, usage?.startTicks ?? -1]))
    return usages
  }

  kill(): boolean {
    const first = this.#find()
    // Killing the init process of a pid namespace kills every process in it.
    const hasFirst = first !== null && sendKill(first)
    const hasGroup = first === null && (this.#group?.kill() ?? false)
    return sendKill(-this.leader) || hasFirst || hasGroup
  }

  async clear(): Promise<boolean> {
    const first = this.#find()
    // Without an init process, bwrap's leftovers are still in its process group.
    const hadSome = first === null ? sendKill(-this.leader) : sendKill(first)
    const deadline = Date.now() + GONE_WAIT_MS
    // The init process exits after all others, which usually takes no time.
    for (let polls = 0; this.#find() !== null && Date.now() < deadline; polls++) {
      await (polls < QUICK_POLLS ? immediate() : delay(1))
    }
    // The outer bwrap does not reap the init process, so the node has adopted it.
    const orphan = this.#first?.pid ?? this.#firstPid()
    if (orphan !== null) this.#libc.wait(orphan)
    await this.#group?.clear()
    return hadSome
  }

  /** The pid of the first process inside while it lives. */
  #find(): number | null {
    const pid = this.#first?.pid ?? this.#firstPid()
    const usage = pid === null ? null : readUsage(pid)
    if (!usage?.isAlive) return null
    if (this.#first === null) {
      // The outer bwrap, which was the parent, may have ended before the first poll.
      if (usage.parent !== this.leader && !FIRST_NAMES.includes(usage.name)) return null
      this.#first = { pid: usage.pid, startTicks: usage.startTicks }
    }
    return this.#first.startTicks === usage.startTicks ? usage.pid : null
  }
}

/** Returns the bytes used in a process's /tmp, counting at least a page for each file. */
function measureTmp(pid: number): number {
  try {
    const { usedBytes, inodes, freeInodes } = measureDisk(`/proc/${pid}/root/tmp`)
    return Math.max(usedBytes, (inodes - freeInodes) * TMP_BYTES_PER_FILE)
  } catch {
    return 0
  }
}
