import { readFileSync } from 'node:fs'
import { orElse } from '../thrown.ts'

let known: number | null = null

/** Returns this process's limit on open files and sockets as of the first call, or Infinity if it has none. */
export function openFilesMax(): number {
  known ??= readFromProc() ?? readFromReport()
  return known
}

/** Returns null on a system without Linux's /proc. */
function readFromProc(): number | null {
  const limits = orElse(() => readFileSync('/proc/self/limits', 'latin1'), '')
  const soft = /^Max open files +(\d+)/m.exec(limits)?.[1]
  return soft === undefined ? null : Number(soft)
}

/** A report takes milliseconds, and resolves the remote name of every open connection. Read it early, while there are few. */
function readFromReport(): number {
  const report = process.report.getReport() as { userLimits?: { open_files?: { soft?: number | string } } }
  const soft = report.userLimits?.open_files?.soft
  return typeof soft === 'number' ? soft : Number.POSITIVE_INFINITY
}
