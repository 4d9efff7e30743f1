/**
 * Measures work that is charged to somebody's `TimeShare`. Elapsed time alone would include a pause of this process,
 * such as a container's CPU throttling or the snapshot of a virtual machine. The share multiplies that error: at 6 %,
 * a pause of half a second would make the node ignore a healthy validator for five seconds.
 *
 * A long measurement is therefore capped by the CPU time of the whole process, which the work cannot have exceeded.
 */

/** Reading the CPU time takes a system call, so a reading serves this long, and shorter work counts in full. */
const BRIEF_MS = 25

let reading = { atMs: Number.NEGATIVE_INFINITY, cpuMs: 0 }

function readCpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Returns a function that gives the ms of work since this call. It is not meant for work that waits for the disk. */
export function startWorkTimer(): () => number {
  const startMs = performance.now()
  if (Math.abs(startMs - reading.atMs) > BRIEF_MS) reading = { atMs: startMs, cpuMs: readCpuMs() }
  const { cpuMs } = reading
  return () => {
    const elapsedMs = performance.now() - startMs
    return elapsedMs <= BRIEF_MS ? elapsedMs : Math.min(elapsedMs, Math.max(BRIEF_MS, readCpuMs() - cpuMs))
  }
}
