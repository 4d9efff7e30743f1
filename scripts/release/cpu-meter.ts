/**
 * Measures the CPU time of a step. Linux adds a process's time to its parent's only if that parent waits for it, and
 * nobody waits for a sandbox or a container that is killed whole. So the sum over the living processes is sampled as
 * well: it never falls, except by what is lost in that way.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { orElse } from '../../src/base/util/thrown.ts'

const TICKS_PER_SECOND = 100
/** Each step scans all processes. At one scan a second, that took 3 % of the machine. */
const SAMPLE_MS = 3000

/** The fields are ppid, and utime, stime, cutime and cstime, of proc_pid_stat(5). */
function readProcess(pid: number) {
  const stat = orElse(() => readFileSync(`/proc/${pid}/stat`, 'latin1'), '')
  const fields = stat
    .replace(/^.*\) /s, '')
    .split(' ')
    .map(Number)
  return { pid, parent: fields[1], ticks: fields.slice(11, 15).reduce((sum, ticks) => sum + ticks, 0) }
}

/** In seconds, for a process and all below it. */
function measureTree(root: number): number {
  const pids = orElse(() => readdirSync('/proc'), [])
    .map(Number)
    .filter(Number.isInteger)
  const children = Map.groupBy(pids.map(readProcess), ({ parent }) => parent)
  const tree = [readProcess(root)]
  for (const { pid } of tree) tree.push(...(children.get(pid) ?? []))
  return tree.reduce((sum, { ticks }) => sum + ticks, 0) / TICKS_PER_SECOND
}

/** Adds up what bash's `times` has printed, such as `1m2.345s`. */
function readTimes(path: string): number {
  const text = orElse(() => readFileSync(path, 'utf8'), '').replaceAll(',', '.')
  return text
    .matchAll(/(\d+)m([\d.]+)s/g)
    .reduce((sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds), 0)
}

/**
 * @param pid a bash that writes its `times` to `timesPath` when it ends
 * @returns a function that ends the measurement, and gives the seconds
 */
export function startCpuMeter(pid: number, timesPath: string): () => number {
  let last = 0
  let lost = 0
  const timer = setInterval(() => {
    let now = measureTree(pid)
    // A process that ends during a scan may be missed both by itself and in its parent.
    if (now < last) now = measureTree(pid)
    lost += Math.max(0, last - now)
    last = now
  }, SAMPLE_MS)
  return () => {
    clearInterval(timer)
    return lost + Math.max(last, readTimes(timesPath))
  }
}
