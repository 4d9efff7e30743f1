/**
 * Tells a stalled restic or rclone from a slow one. restic 0.14 waits for ever for a server that does not answer, while
 * a healthy upload may take hours and print nothing. So progress is the bytes that the tool and its children read and
 * write, on files, pipes and sockets, as Linux counts them in /proc/PID/io.
 */
import { isAlive, readRecord, withDescendants } from '../../base/util/process-table.ts'

export const STALL = {
  /** Long enough for the tools' own timeouts, and for a server that hashes or assembles a large file. */
  ms: 15 * 60_000,
  /** Keep-alives and the renewal of a lock move some bytes too. */
  bytes: 64 * 1024,
  /** Where the system has no counters, only output shows progress. This still ends before the next night's backup. */
  unmeasuredMs: 20 * 3_600_000,
  stepMs: 10_000
}

function countBytes(pid: number): number | null {
  const [, read, written] = /^rchar: (\d+)\nwchar: (\d+)/.exec(readRecord(`/proc/${pid}/io`)) ?? []
  // Some container runtimes have the file, and count nothing.
  return Number(read) + Number(written) || null
}

/** Calls `onStall` at most once, with the time without progress. Returns a function that ends the watch. */
export function watchForStall(pid: number, outputBytes: () => number, onStall: (ms: number) => void): () => void {
  let [mark, idleMs] = [0, 0]
  // Counted in steps, so that the time in which the machine was suspended does not count.
  const timer = setInterval(() => {
    const counts = withDescendants([pid]).filter(isAlive).map(countBytes)
    const total = counts.reduce((sum: number, count) => sum + (count ?? 0), outputBytes())
    if (Math.abs(total - mark) >= STALL.bytes) [mark, idleMs] = [total, 0]
    else idleMs += STALL.stepMs
    if (idleMs < (counts.includes(null) ? STALL.unmeasuredMs : STALL.ms)) return
    clearInterval(timer)
    onStall(idleMs)
  }, STALL.stepMs)
  return () => clearInterval(timer)
}
