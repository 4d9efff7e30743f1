/** Runs ps(1) and parses its output, which is the POSIX fallback's only source of facts about processes. */

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** Each column has an option of its own, because the rest of an argument would become its heading. */
const ARGUMENTS = [
  '-A',
  ...['pid', 'ppid', 'pgid', 'rss', 'time', 'stat', 'lstart'].flatMap((name) => ['-o', `${name}=`])
]
const ROW = /^ *(\d+) +(\d+) +(\d+) +(\d+) +(?:(\d+)-)?([\d:.]+) +(\S+) +(\S.*?) *$/
const TIMEOUT_MS = 10_000
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024
const DAY_SECONDS = 86_400

export interface ListedProcess {
  pid: number
  parent: number
  group: number
  residentBytes: number
  cpuSeconds: number
  isZombie: boolean
  /** The pid with the start time, which names one process even if its pid is used again. */
  identity: string
}

/** Lists all processes of the machine. Returns null if ps(1) is missing or fails. */
export async function listProcesses(): Promise<ListedProcess[] | null> {
  const env = { PATH: '/bin:/usr/bin', LC_ALL: 'C', TZ: 'UTC' }
  try {
    const { stdout } = await promisify(execFile)('ps', ARGUMENTS, {
      env,
      timeout: TIMEOUT_MS,
      maxBuffer: OUTPUT_BYTES_MAX
    })
    const listed = parseProcesses(stdout)
    return listed.some(({ pid }) => pid === process.pid) ? listed : null
  } catch {
    return null
  }
}

/** The CPU time is `[days-]hours:minutes:seconds` on Linux, and `minutes:seconds.hundredths` on macOS. */
export function parseProcesses(text: string): ListedProcess[] {
  return text.split('\n').flatMap((line) => {
    const [, pid, parent, group, kib, days = 0, time = '', state = '', start] = ROW.exec(line) ?? []
    if (pid === undefined) return []
    const seconds = time.split(':').reduce((sum, part) => 60 * sum + Number(part), 0)
    return {
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      residentBytes: Number(kib) * 1024,
      cpuSeconds: Number(days) * DAY_SECONDS + seconds,
      isZombie: state.startsWith('Z'),
      identity: `${pid} ${start}`
    }
  })
}
