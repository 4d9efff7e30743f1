import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { listDescendants } from '../../src/contract/process/process-tree.ts'

const TICKS_PER_SECOND = Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }))

export interface Usage {
  /** CPU time of the process and of all its descendants, seconds. */
  cpuS: number
  /** Resident memory of the process, bytes. */
  rssBytes: number
  /** The part of it that no file backs, which the kernel can neither drop nor share with other nodes. */
  anonymousBytes: number
}

/** CPU ticks of a process itself, and of the children that it has waited for. */
interface Ticks {
  own: number
  children: number
}

/** A process that has just ended counts nothing. */
function ticksOf(pid: number): Ticks {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // utime, stime, cutime and cstime; the name before them may hold spaces, and ends with the last bracket.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return { own: Number(fields[11]) + Number(fields[12]), children: Number(fields[13]) + Number(fields[14]) }
  } catch {
    return { own: 0, children: 0 }
  }
}

/** The time of contracts gathers in their launchers, which are among the node's descendants. */
const ticksOfTree = (pid: number): [number, Ticks][] =>
  listDescendants(pid, Number.POSITIVE_INFINITY).map((member) => [member, ticksOf(member)])

/**
 * Starts counting the CPU time of some processes and their descendants. The returned function tells it, in ms.
 *
 * A process that ends passes its whole time to a parent that waits for it, but takes it along if its sandbox is killed.
 * A plain difference of two totals would then lose time from before the start, and could be negative.
 */
export function startCpuClock(pids: readonly number[]): () => number {
  const before = new Map(pids.flatMap(ticksOfTree))
  return () => {
    const after = new Map(pids.flatMap(ticksOfTree))
    let own = 0
    let children = 0
    for (const [pid, ticks] of after) {
      own += Math.max(0, ticks.own - (before.get(pid)?.own ?? 0))
      children += ticks.children - (before.get(pid)?.children ?? 0)
    }
    for (const [pid, ticks] of before) if (!after.has(pid)) children -= ticks.own + ticks.children
    return (1000 * (own + Math.max(0, children))) / TICKS_PER_SECOND
  }
}

/** The CPU time of this process's children that have ended, in ms. */
export const endedChildrenMs = (): number => (1000 * ticksOf(process.pid).children) / TICKS_PER_SECOND

/** Reads the resource usage of a process from /proc. */
export function usageOf(pid: number): Usage {
  const ticks = ticksOfTree(pid).reduce((sum, [, { own, children }]) => sum + own + children, 0)
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const bytesOf = (name: string): number => 1024 * Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0)
  return { cpuS: ticks / TICKS_PER_SECOND, rssBytes: bytesOf('VmRSS'), anonymousBytes: bytesOf('RssAnon') }
}

export interface Load {
  /** The nodes' mean CPU use, in percent of a core. */
  cpuPercent: number
  /** Resident memory of the node that has most, MB. */
  rssMb: number
}

/** Mean CPU and largest memory of some processes while `work` runs. */
export async function measureLoad<T>(pids: number[], work: () => Promise<T>): Promise<{ load: Load; result: T }> {
  const before = pids.map(usageOf)
  const start = performance.now()
  const result = await work()
  const seconds = (performance.now() - start) / 1000
  const after = pids.map(usageOf)
  const cpuS = after.reduce((sum, usage, index) => sum + usage.cpuS - (before[index] as Usage).cpuS, 0)
  const rssBytes = Math.max(...after.map((usage) => usage.rssBytes))
  return { load: { cpuPercent: (100 * cpuS) / seconds / pids.length, rssMb: rssBytes / 1e6 }, result }
}

/** The bytes of a file, or of all files in a folder. */
export const bytesIn = (path: string): number =>
  Number.parseInt(execFileSync('du', ['-sb', path], { encoding: 'utf8' }), 10)
