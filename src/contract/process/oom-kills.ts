import { readFileSync } from 'node:fs'
import { usesLinux } from '../../base/system/platform.js'

/**
 * Counts the processes that the kernel's OOM killer has killed, in any control group of the machine. An unchanged count
 * proves that a SIGKILL came from elsewhere. Returns null if the count is not available: on macOS, without /proc, and
 * before Linux 4.13.
 */
export function countOomKills(): number | null {
  if (!usesLinux()) return null
  try {
    const count = /^oom_kill (\d+)$/m.exec(readFileSync('/proc/vmstat', 'latin1'))?.[1]
    return count === undefined ? null : Number(count)
  } catch {
    return null
  }
}
