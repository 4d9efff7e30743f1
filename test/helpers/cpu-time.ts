// Notes the CPU time of each test file for cpu-report.ts. Unlike its duration, that hardly depends on what runs beside it.
import { existsSync, readFileSync } from 'node:fs'
import { afterAll, TestRunner } from 'vitest'

const STAT = '/proc/self/stat'
const TICK_MS = 10

/** Includes the children that have ended, where Linux counts them: the fields cutime and cstime of proc_pid_stat(5). */
function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  const fields = existsSync(STAT)
    ? readFileSync(STAT, 'utf8')
        .replace(/^.*\) /s, '')
        .split(' ')
    : []
  return (user + system) / 1000 + (Number(fields[13] ?? 0) + Number(fields[14] ?? 0)) * TICK_MS
}

const startMs = cpuMs()
const { file } = TestRunner.getCurrentSuite()
afterAll(() => {
  file.meta.cpuMs = cpuMs() - startMs
})
