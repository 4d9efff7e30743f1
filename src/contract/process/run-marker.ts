import { closeSync, constants, openSync, readFileSync, readlinkSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { openOwnFile } from '../log-files.js'
import { GONE_WAIT_MS, sendKill } from './kill.js'
import { ProcessGroup } from './process-group.js'
import { canReadProcesses, listGroup, readUsage } from './process-tree.js'

const LENGTH = 100
/** The contract's own shells may have gone elsewhere. */
const CHANGED_BY_SHELLS = new Set(['PWD'])

/**
 * Records the process of the latest execution, or of its sandbox. A node that was killed finds its contract there at the
 * next start, and ends it before reading the state.
 *
 * The file holds `<pid> <start ticks> <scope>` or spaces. Earlier versions wrote no scope.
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
   * Kills what an earlier run of this node left behind; true when there was something. Since then the number may have
   * come to others, also to this node's own group: only what is surely the contract's is killed.
   *
   * @param env that the contract is started with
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

  /** Call this once the recorded process has ended. */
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
    let text: string
    try {
      // Never waits for a named pipe that a contract has put there.
      const fd = openSync(this.#path, constants.O_RDONLY | constants.O_NONBLOCK)
      try {
        text = readFileSync(fd, 'latin1')
      } finally {
        closeSync(fd)
      }
    } catch {
      return null
    }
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

/** Within what a pid and a start time name one process for good: this boot and this pid namespace. null: not known. */
function readScope(): string | null {
  try {
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
    return `${boot}-${readlinkSync('/proc/self/ns/pid')}`
  } catch {
    return null
  }
}

/** Ends what is left of a contract whose first process has ended; true when there was something. */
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
