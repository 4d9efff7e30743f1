import { readFileSync } from 'node:fs'
import { usesLinux } from '../../base/system/platform.ts'
import { orElse } from '../../base/util/thrown.ts'

/**
 * Counts the processes that the kernel's OOM killer has killed, in any control group of the machine. An unchanged count
 * proves that a SIGKILL came from elsewhere. Returns null if the count is not available: on macOS, without /proc, and
 * before Linux 4.13.
 */
export function countOomKills(): number | null {
  if (!usesLinux()) return null
  const count = /^oom_kill (\d+)$/m.exec(orElse(() => readFileSync('/proc/vmstat', 'latin1'), ''))?.[1]
  return count === undefined ? null : Number(count)
}
