import { readFileSync } from 'node:fs'
import { usesLinux } from '../../system/platform.js'

/**
 * Counts the processes that the kernel has killed for lack of memory, in any control group of the machine. Returns null
 * where the system does not tell: on macOS, without /proc, and before Linux 4.13.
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
