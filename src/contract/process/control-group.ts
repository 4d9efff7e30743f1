import { createHash } from 'node:crypto'
import { accessSync, constants, existsSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { BoundLibc } from '../../base/system/libc.ts'
import type { CgroupFiles } from '../../base/util/own-cgroups.ts'
import type { ContractLimits } from '../limits.ts'
import { findPlaces, makeDir, readLines, tryWrite } from './control-group-places.ts'
import { GONE_WAIT_MS, sendKill } from './kill.ts'
import { withSpareDescriptor } from './spare-descriptor.ts'

/** The task limit has a floor, because a runtime starts a dozen threads before it does any work. */
const TASKS_MIN = 256
const TASKS_PER_PROCESS = 8

/**
 * The kernel's cap on a contract's processes and threads together. The watchdog enforces the process limit by polling,
 * and this cap holds between its polls.
 */
export function taskLimit({ processes }: Pick<ContractLimits, 'processes'>): number {
  return Math.max(TASKS_MIN, TASKS_PER_PROCESS * processes)
}

/**
 * The kernel's memory limit lies above the watchdog's, so that the watchdog usually acts first and names the reason.
 */
const MEMORY_FACTOR = 2
/** Memory that is still charged to the group from earlier executions may reach this share of the memory limit. */
const BURDEN_SHARE = 0.25

/**
 * The cgroup of one contract. It bounds the tasks and gives them one shared CPU weight. It also finds every process to
 * kill, whatever its session or parent.
 */
export class ControlGroup {
  readonly version: 1 | 2
  /** One directory for each hierarchy. The first has the `pids` controller. */
  readonly #dirs: string[]

  private constructor(version: 1 | 2, dirs: string[]) {
    this.version = version
    this.#dirs = dirs
  }

  /**
   * Returns null if this process cannot create a group that counts tasks. The name derives from `ownDir`, so it
   * survives restarts. The first `setLimits` creates the group.
   */
  static open(ownDir: string, libc: BoundLibc, roots: CgroupFiles = {}): ControlGroup | null {
    const name = `hp-p2p-${createHash('sha256').update(ownDir).digest('hex').slice(0, 16)}`
    for (const { version, parents } of findPlaces(libc, roots)) {
      const dirs = parents.map((parent) => join(parent, name)).filter(makeDir)
      const [tasks] = dirs
      const isGood = tasks !== undefined && isWritable(tasks)
      dirs.forEach(removeDir)
      if (isGood) return new ControlGroup(version, dirs)
    }
    return null
  }

  /**
   * A single-threaded process joins the group by writing 0 to each of these files. With cgroup v1 that is immediate,
   * because the kernel need not block thread creation meanwhile.
   */
  get joinFiles(): string[] {
    return this.#dirs.map((dir) => join(dir, this.version === 1 ? 'tasks' : 'cgroup.procs'))
  }

  /** Sets the limits before the first process joins. Throws an error with the system's code. */
  setLimits(limits: ContractLimits): void {
    // The group is recreated, because unreaped zombies would still count against the old group's limit.
    for (const dir of this.#dirs) {
      removeDir(dir)
      makeDir(dir)
    }
    const memoryBytes = MEMORY_FACTOR * limits.memoryBytes + limits.tmpBytes
    // A limit file of cgroups(7) exists only where its controller is enabled.
    for (const [file, value] of Object.entries({ 'pids.max': taskLimit(limits), 'memory.max': memoryBytes })) {
      for (const dir of this.#dirs) if (existsSync(join(dir, file))) writeFileSync(join(dir, file), String(value))
    }
  }

  /** Whether the idle group holds too much memory. Files that a contract wrote to a tmpfs stay charged to its group. */
  isBurdened({ memoryBytes }: ContractLimits): boolean {
    if (this.version === 1) return false
    return Number(readLines(join(this.#dirs[0] as string, 'memory.current'))[0]) > BURDEN_SHARE * memoryBytes
  }

  /** Lists the members, without zombies. */
  pids(): number[] {
    return readLines(join(this.#dirs[0] as string, 'cgroup.procs')).map(Number)
  }

  /** Sends SIGKILL to all members. Returns whether there were any. */
  kill(): boolean {
    const members = this.pids()
    if (members.length === 0) return false
    try {
      withSpareDescriptor(() => writeFileSync(join(this.#dirs[0] as string, 'cgroup.kill'), '1'))
    } catch {
      // cgroup.kill needs v2 and Linux 5.14. Without it, forks are blocked while the members are killed in turn.
      tryWrite(join(this.#dirs[0] as string, 'pids.max'), '0')
      for (const pid of members) sendKill(pid)
    }
    return true
  }

  /** Like `kill`, and waits until the members are gone. */
  async clear(): Promise<boolean> {
    if (!this.kill()) return false
    const deadline = Date.now() + GONE_WAIT_MS
    while (this.kill() && Date.now() < deadline) await delay(2)
    return true
  }

  /** Removes the group unless it still has members. Idempotent. */
  remove(): void {
    this.#dirs.forEach(removeDir)
  }
}

function removeDir(path: string): void {
  try {
    rmdirSync(path)
  } catch {
    // The group is missing or not empty.
  }
}

/** The group may lack the `pids` controller, and one of the same name may belong to another user. */
function isWritable(dir: string): boolean {
  try {
    accessSync(join(dir, 'pids.max'), constants.W_OK)
    return true
  } catch {
    return false
  }
}
