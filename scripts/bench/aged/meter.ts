/** Measures all processes that the benchmark has started, without the benchmark itself. */
import { readFileSync } from 'node:fs'
import { listDescendants } from '../../../dist/contract/process/process-tree.js'
import { startCpuClock } from '../processes.ts'

const SAMPLE_MS = 500

export interface Cost {
  cpuS: number
  wallS: number
  /** The peak of anonymous memory in the largest process. */
  memoryMb: number
  /** By system calls. LevelDB maps its tables into memory, so their reads are missing. */
  readMb: number
  writtenMb: number
}

/** A process that has just ended counts nothing. */
function readField(path: string, name: string): number {
  try {
    return Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(readFileSync(`/proc/${path}`, 'utf8'))?.[1] ?? 0)
  } catch {
    return 0
  }
}

const listChildren = (): number[] =>
  listDescendants(process.pid, Number.POSITIVE_INFINITY).filter((pid) => pid !== process.pid)

/** The counter of this process includes the children that have ended, and that of its main thread does not. */
function countMb(name: 'rchar' | 'wchar'): number {
  const all = [...listChildren(), process.pid].reduce((sum, pid) => sum + readField(`${pid}/io`, name), 0)
  return (all - readField(`self/task/${process.pid}/io`, name)) / 1e6
}

/** The returned function tells the CPU seconds since this call. */
export function startChildrenClock(): () => number {
  const before = process.cpuUsage()
  const readCpuMs = startCpuClock([process.pid])
  return () => {
    const { user, system } = process.cpuUsage(before)
    return Math.max(0, readCpuMs() / 1000 - (user + system) / 1e6)
  }
}

export async function measure<T>(work: () => Promise<T>): Promise<{ cost: Cost; result: T }> {
  let peakKib = 0
  const sample = (): void => {
    peakKib = Math.max(peakKib, ...listChildren().map((pid) => readField(`${pid}/status`, 'RssAnon')))
  }
  const before = { read: countMb('rchar'), written: countMb('wchar'), ms: performance.now() }
  const readCpuS = startChildrenClock()
  const timer = setInterval(sample, SAMPLE_MS)
  const result = await work().finally(() => clearInterval(timer))
  sample()
  const cost = {
    cpuS: readCpuS(),
    wallS: (performance.now() - before.ms) / 1000,
    memoryMb: (peakKib * 1024) / 1e6,
    readMb: Math.max(0, countMb('rchar') - before.read),
    writtenMb: Math.max(0, countMb('wchar') - before.written)
  }
  return { cost, result }
}
