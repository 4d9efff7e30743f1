import { closeSync, constants, openSync, readFileSync, readlinkSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { withFd } from '../../base/util/files.ts'
import { orElse } from '../../base/util/thrown.ts'
import { openOwnFile } from '../log-files.ts'
import { GONE_WAIT_MS, sendKill } from './kill.ts'
import { ProcessGroup } from './process-group.ts'
import { canReadProcesses, listGroup, readUsage } from './process-tree.ts'

const LENGTH = 100
/** The contract's own shells may have changed these variables. */
const CHANGED_BY_SHELLS = new Set(['PWD'])

/**
 * A pid file for the latest execution, or for its sandbox. A node that was killed may have left its contract running.
 * At the next start it finds the contract here, and kills it before reading the state.
 *
 * The file holds `<pid> <start ticks> <scope>` or spaces. The start time and the scope (boot id and pid namespace)
 * guard against pid reuse. Earlier versions wrote no scope.
 */
export class RunMarker {
  readonly #path: string
  readonly #scope = readScope()
  #fd: number | null = null
  #isSet = false

  constructor(dir: string) {
    this.#path = join(dir, 'contract.pid')
  }

  /**
   * Kills the processes that an earlier run of this node left behind, and returns whether there were any. The pid may
   * have been reused since, even by this node, so only processes that certainly belong to the contract are killed.
   *
   * @param env the environment that the contract is started with
   */
  async clearLeftovers(env: Record<string, string>): Promise<boolean> {
    const left = canReadProcesses ? this.#read() : null
    if (left === null) return false
    const { pid, startTicks, scope } = left
    const leader = readUsage(pid)
    let hadSome = false
    const isSureOfScope = scope !== null && scope === this.#scope
    if (scope !== null && this.#scope !== null && !isSureOfScope) {
      // The machine or container has restarted since then, so no process of that run is left.
    } else if (leader === null) {
      hadSome = await endGroup(pid, startTicks, env)
    } else if (leader.startTicks === startTicks && (isSureOfScope || hasEnvironment(pid, env))) {
      await new ProcessGroup(pid).clear()
      hadSome = true
    }
    this.clear()
    return hadSome
  }

  set(pid: number): void {
    this.#write(`${pid} ${readUsage(pid)?.startTicks ?? 0} ${this.#scope ?? ''}`)
  }

  clear(): void {
    this.#write('')
  }

  /** Call this once the recorded process has exited. */
  close(): void {
    try {
      if (this.#isSet) this.clear()
    } catch {
      // A stale record is harmless, because the start time tells a reused pid apart.
    }
    this.#isSet = false
    if (this.#fd !== null) closeSync(this.#fd)
    this.#fd = null
  }

  #read(): { pid: number; startTicks: number; scope: string | null } | null {
    // Never waits for a named pipe that a contract has put there.
    const open = () => openSync(this.#path, constants.O_RDONLY | constants.O_NONBLOCK)
    const text = orElse(() => withFd(open(), (fd) => readFileSync(fd, 'latin1')), '')
    const match = /^(\d{1,10}) (\d{1,20})(?: ([\w:[\]-]{1,64}))? *$/.exec(text)
    const pid = Number(match?.[1])
    return match === null || pid <= 1 ? null : { pid, startTicks: Number(match[2]), scope: match[3] ?? null }
  }

  #write(text: string): void {
    this.#fd ??= openOwnFile(this.#path)
    writeSync(this.#fd, text.padEnd(LENGTH), 0, 'latin1')
    this.#isSet = text !== ''
  }
}

/** Identifies this boot and pid namespace, within which a pid and a start time are unique. Returns null if unknown. */
function readScope(): string | null {
  try {
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
    return `${boot}-${readlinkSync('/proc/self/ns/pid')}`
  } catch {
    return null
  }
}

/** Kills the remaining processes of a contract whose first process has exited. Returns whether there were any. */
async function endGroup(leader: number, startTicks: number, env: Record<string, string>): Promise<boolean> {
  const findMembers = () =>
    listGroup(leader).filter(
      (member) => member.session === leader && member.startTicks >= startTicks && hasEnvironment(member.pid, env)
    )
  const deadline = Date.now() + GONE_WAIT_MS
  let hadSome = false
  for (let members = findMembers(); members.length > 0 && Date.now() < deadline; members = findMembers()) {
    hadSome = true
    for (const { pid } of members) sendKill(pid)
    await delay(2)
  }
  return hadSome
}

/** True if the process was started with all these variables, which is unlikely for any process but the contract. */
function hasEnvironment(pid: number, env: Record<string, string>): boolean {
  try {
    const there = new Set(readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0'))
    return Object.entries(env).every(([name, value]) => CHANGED_BY_SHELLS.has(name) || there.has(`${name}=${value}`))
  } catch {
    return false
  }
}
