/**
 * Reads facts about processes from Linux's /proc: CPU time, memory, children and group members. The code that limits
 * and kills contracts polls these functions, so they are cheap, and tolerate a process that exits meanwhile.
 */

import { openSync, readdirSync, readSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { usesLinux } from '../../base/system/platform.ts'
import { withFd } from '../../base/util/files.ts'
import { orElse } from '../../base/util/thrown.ts'
import { withSpareDescriptor } from './spare-descriptor.ts'

/** Linux gives CPU times in /proc in units of USER_HZ, which is 100 on every architecture that Node runs on. */
const TICKS_PER_SECOND = 100

/** The start of a mapping in smaps holds a path, and then its sizes. */
const MAPPING_BYTES_MAX = 8192

let knownPageBytes = 0
const page = Buffer.alloc(4096)

export interface ProcessUsage {
  pid: number
  /** A live thread, if there is any. Usually this is the main thread, whose id is the pid. */
  thread: number
  threads: number
  /** The program's name, at most 15 bytes. A process can change it. */
  name: string
  parent: number
  group: number
  session: number
  /** One letter of proc(5); Z is a zombie. */
  state: string
  isAlive: boolean
  cpuSeconds: number
  /** CPU of its children that have exited and were waited for. */
  childrenCpuSeconds: number
  /** Ticks since boot. Together with the pid, this identifies a process despite pid reuse. */
  startTicks: number
  residentBytes: number
}

export const canReadProcesses = usesLinux()

/** Returns null if the process does not exist. */
export function readUsage(pid: number): ProcessUsage | null {
  const usage = readStat(pid, pid)
  if (usage === null || usage.state !== 'Z' || usage.threads < 2) return usage
  // Only the main thread has ended, and its entry no longer shows the memory of the other threads.
  for (const name of readDir(`/proc/${pid}/task`)) {
    const other = readStat(pid, Number(name))
    if (!other?.isAlive) continue
    return { ...usage, thread: other.thread, state: other.state, isAlive: true, residentBytes: other.residentBytes }
  }
  return usage
}

function readStat(pid: number, thread: number): ProcessUsage | null {
  const stat = readProc(thread === pid ? `/proc/${pid}/stat` : `/proc/${pid}/task/${thread}/stat`)
  if (stat === null) return null
  // The name is in brackets and may hold anything, brackets too; fields are counted from behind it (proc(5)).
  const name = stat.slice(stat.indexOf('(') + 1, stat.lastIndexOf(')'))
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const field = (number: number) => Number(fields[number - 3])
  return {
    pid,
    thread,
    threads: field(20),
    name,
    state: fields[0] ?? '?',
    isAlive: fields[0] !== 'Z' && fields[0] !== 'X',
    parent: field(4),
    group: field(5),
    session: field(6),
    cpuSeconds: (field(14) + field(15)) / TICKS_PER_SECOND,
    childrenCpuSeconds: (field(16) + field(17)) / TICKS_PER_SECOND,
    startTicks: field(22),
    residentBytes: field(24) * pageBytes()
  }
}

export interface ProcessTotals {
  /** A live thread of each live process. /proc shows no open files for a zombie. */
  pids: number[]
  count: number
  /** Shared pages count once for each process. */
  residentBytes: number
  /** The resident bytes of the largest process. */
  largestBytes: number
  cpuSeconds: number
  /** The bytes used in the sandbox's /tmp, if there is a sandbox. */
  tmpBytes?: number
  /** When the figures were taken, by `performance.now()`, if they are not fresh. */
  measuredMs?: number
}

export function sumUsage(pids: Iterable<number>, read = readUsage): ProcessTotals {
  const totals: ProcessTotals = { pids: [], count: 0, residentBytes: 0, largestBytes: 0, cpuSeconds: 0 }
  for (const pid of pids) {
    const usage = read(pid)
    if (usage === null) continue
    // A zombie's CPU time appears nowhere else until it is reaped.
    totals.cpuSeconds += usage.cpuSeconds + usage.childrenCpuSeconds
    if (usage.state === 'Z') continue
    totals.pids.push(usage.thread)
    totals.count++
    totals.residentBytes += usage.residentBytes
    totals.largestBytes = Math.max(totals.largestBytes, usage.residentBytes)
  }
  return totals
}

/**
 * Sums proportional set sizes (PSS), so that a shared page counts once. Stops above `max`, and never rejects.
 *
 * This is asynchronous, because the kernel walks every page, which takes some milliseconds per GB.
 */
export async function weighMemory(pids: readonly number[], max: number): Promise<number> {
  let bytes = 0
  for (const pid of pids) {
    // The resident size stands in where the PSS is unreadable.
    bytes += (await readShare(pid)) ?? readUsage(pid)?.residentBytes ?? 0
    if (bytes > max) break
  }
  return bytes
}

async function readShare(pid: number): Promise<number | null> {
  const text = await readFile(`/proc/${pid}/smaps_rollup`, 'latin1').catch(() => '')
  const match = /^Pss:\s+(\d+) kB$/m.exec(text)
  return match === null ? null : Number(match[1]) * 1024
}

/** Lists the process and its descendants, up to `max`. This is cheap, but misses a child whose parent has exited. */
export function listDescendants(root: number, max: number): number[] {
  const pids = [root]
  for (let index = 0; index < pids.length && pids.length < max; index++) {
    const pid = pids[index] as number
    for (const thread of readDir(`/proc/${pid}/task`)) pids.push(...listChildren(pid, Number(thread)))
  }
  return pids.slice(0, max)
}

/** True if no thread of the process can run any more, until it is continued. Also true where that cannot be read. */
export function isAtRest(pid: number): boolean {
  return readDir(`/proc/${pid}/task`).every((name) => 'TtZX'.includes(readStat(pid, Number(name))?.state ?? 'X'))
}

/** Counts the processes of the pid namespace whose /proc this process sees, zombies included. Returns 0 if it cannot. */
export function countNeighbours(pid: number): number {
  return readDir(`/proc/${pid}/root/proc`).filter((name) => /^\d+$/.test(name)).length
}

/** Lists the children of one thread, including zombies. Adopted orphans belong to the main thread. */
export function listChildren(pid: number, thread = pid): number[] {
  const children = readProc(`/proc/${pid}/task/${thread}/children`) ?? ''
  return children.split(' ').filter(Boolean).map(Number)
}

/** Lists the live members of a process group. This reads the entry of every process of the machine. */
export function listGroup(group: number): ProcessUsage[] {
  const members: ProcessUsage[] = []
  for (const name of readDir('/proc')) {
    const pid = Number(name)
    if (!Number.isInteger(pid)) continue
    const usage = readUsage(pid)
    if (usage?.isAlive && usage.group === group) members.push(usage)
  }
  return members
}

function pageBytes(): number {
  if (knownPageBytes === 0) {
    const match = /^KernelPageSize:\s+(\d+) kB$/m.exec(readFirstMapping())
    knownPageBytes = match === null ? 4096 : Number(match[1]) * 1024
  }
  return knownPageBytes
}

/** The kernel walks the pages of every mapping that is read, so the whole file would take milliseconds. */
function readFirstMapping(): string {
  return (
    readProc('/proc/self/smaps', (fd) => {
      const bytes = Buffer.alloc(MAPPING_BYTES_MAX)
      return bytes.toString('latin1', 0, readSync(fd, bytes))
    }) ?? ''
  )
}

function readProc(path: string, read = readLines): string | null {
  return orElse(() => withSpareDescriptor(() => withFd(openSync(path, 'r'), read)), null)
}

/** The kernel fills a page with whole entries for each read, so a read of less than half a page was the last. */
function readLines(fd: number): string {
  let text = ''
  for (;;) {
    const bytes = readSync(fd, page)
    text += page.toString('latin1', 0, bytes)
    if (bytes < page.length / 2) return text
  }
}

function readDir(path: string): string[] {
  return orElse(() => withSpareDescriptor(() => readdirSync(path)), [])
}
