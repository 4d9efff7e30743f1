/** Builds the environment, the rlimits and the wrapping shell command with which a contract's process is started. */

import { dirname } from 'node:path'
import { loadLibc, type Resource } from '../../base/system/libc.ts'
import type { ContractLimits } from '../limits.ts'

const SHELL = '/bin/sh'
/** With the highest oom_score_adj (proc(5)), the OOM killer picks even a small contract process before the node. */
const OOM_SCORE_MAX = 1000
/** A failure is ignored, so that contracts also run on systems without this file. */
const RAISE_OOM_SCORE = `{ echo ${OOM_SCORE_MAX} > /proc/self/oom_score_adj || :; } 2>/dev/null`

export interface Command {
  file: string
  args: string[]
}

export interface ResourceLimit {
  resource: 'cpuSeconds' | 'fileBytes' | 'dataBytes' | 'coreBytes' | 'openFiles' | 'tasks'
  soft: number
  hard: number
}

/** The contract's PATH: the system's folders, and then the folder of this Node.js, for JavaScript contracts. */
export const CONTRACT_PATH = [
  // On Apple's ARM64, Homebrew installs here instead of /usr/local.
  ...(process.platform === 'darwin' ? ['/opt/homebrew/bin'] : []),
  '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  dirname(process.execPath)
].join(':')

/** macOS 14 has no C.UTF-8. These two variables give the same there: the order of bytes, and text in UTF-8. */
const LOCALE: Record<string, string> =
  process.platform === 'darwin' ? { LANG: 'C', LC_CTYPE: 'UTF-8' } : { LANG: 'C.UTF-8' }

/** Builds the contract's whole environment. Nothing is inherited from the node. */
export function buildEnvironment(dir: string, extra: Record<string, string> = {}): Record<string, string> {
  return { PATH: CONTRACT_PATH, HOME: dir, PWD: dir, ...LOCALE, TZ: 'UTC', ...extra }
}

/** Returns the rlimits for each process, capped by the node's own hard limits. */
export function resourceLimits(
  limits: ContractLimits,
  { openFiles, tasks }: { openFiles?: number; tasks: number | undefined }
): ResourceLimit[] {
  const both = (resource: ResourceLimit['resource'], value: number): ResourceLimit => ({
    resource,
    soft: value,
    hard: value
  })
  const cpu = clamp(limits.cpuSeconds, 'RLIMIT_CPU')
  return [
    both('coreBytes', 0),
    // SIGXCPU identifies the time limit as the cause. A process that ignores it is killed a second later.
    { resource: 'cpuSeconds', soft: cpu, hard: clamp(cpu + 1, 'RLIMIT_CPU') },
    // Private writable memory: a limit of the address space would break V8 and Go, which reserve far more than they use.
    both('dataBytes', clamp(limits.dataBytes ?? limits.memoryBytes, 'RLIMIT_DATA')),
    both('fileBytes', clamp(limits.fileBytes, 'RLIMIT_FSIZE')),
    ...(tasks === undefined ? [] : [both('tasks', clamp(tasks, 'RLIMIT_NPROC'))]),
    ...(openFiles === undefined ? [] : [both('openFiles', openFiles)])
  ]
}

/** The descriptors that a process is given do not count against `openFiles`. */
export function openFilesLimit({ openFiles }: ContractLimits, givenFiles: number): number {
  return clamp(openFiles + givenFiles, 'RLIMIT_NOFILE')
}

/** How `ulimit` of a POSIX shell names a resource, and its unit. */
const SHELL_LIMITS: Record<Exclude<ResourceLimit['resource'], 'tasks'>, [option: string, unit: number]> = {
  cpuSeconds: ['-t', 1],
  fileBytes: ['-f', 512],
  dataBytes: ['-d', 1024],
  coreBytes: ['-c', 512],
  openFiles: ['-n', 1]
}

/**
 * Wraps a command in a shell that sets the rlimits and then execs it, which costs 0.7 ms. Setting them from outside
 * would leave the process a moment to fork without limits.
 */
export function buildCommand(
  command: Command,
  limits: readonly ResourceLimit[],
  joinFiles: readonly string[]
): Command {
  const lines = limits.flatMap(({ resource, soft, hard }) => {
    // The option for RLIMIT_NPROC is -p in dash and busybox, and -u in bash and ksh.
    if (resource === 'tasks') return [`{ ulimit -p ${hard} 2>/dev/null || ulimit -u ${hard}; }`]
    const [option, unit] = SHELL_LIMITS[resource]
    const set = (kind: string, value: number) => `ulimit ${kind} ${option} ${Math.floor(value / unit)}`
    return [set('-S', soft), set('-H', hard)]
  })
  return enterGroups(command, joinFiles, ['umask 022', ...lines])
}

/** Wraps a command in a shell that raises the OOM score, joins the control groups, and runs the further `lines`. */
export function enterGroups({ file, args }: Command, joinFiles: readonly string[], lines: string[] = []): Command {
  const joins = joinFiles.map((path) => `echo 0 > '${path.replaceAll("'", "'\\''")}'`)
  const script = [RAISE_OOM_SCORE, ...joins, ...lines, 'exec "$0" "$@"'].join(' && ')
  return { file: SHELL, args: ['-c', script, file, ...args] }
}

const hardLimits = new Map<Resource, number>()

/** Caps a limit at the node's own hard limit, which a child cannot raise. */
function clamp(value: number, resource: Resource): number {
  const hard = hardLimits.getOrInsertComputed(resource, () => loadLibc().readHardLimit(resource))
  return Math.min(value, hard)
}
