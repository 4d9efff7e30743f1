/** Spawns a child process without Node.js's child_process, waits for its exit, and decodes exit statuses. */

import { constants } from 'node:os'
import type { BoundLibc, Libc } from '../../base/system/libc.ts'
import type { Command } from './command.ts'

export interface Exit {
  exitCode: number | null
  signal: string | null
}

export const KILLED: Exit = { exitCode: null, signal: 'SIGKILL' }

export const describeExit = ({ exitCode, signal }: Exit): string =>
  signal === null ? `exit code ${exitCode}` : `killed by ${signal}`

export interface StartOptions {
  command: Command
  dir: string
  env: Record<string, string>
  /** The index is the child's descriptor. */
  stdio: readonly number[]
  libc: BoundLibc
}

/** A child that leads a session and a process group of its own. */
export interface StartedProcess {
  pid: number
  /** Polling for the exit begins with the first call. */
  whenEnded(): Promise<Exit>
}

/** SIGCHLD does not reach worker threads, so the exit is also polled. */
const POLL_MS = 20

/** Children whose exit status has not been collected yet. */
const awaited = new Set<number>()

/** The orphan reaper must leave these children alone, or their exit status would be lost. */
export const isAwaited = (pid: number): boolean => awaited.has(pid)

/**
 * Starts a process with posix_spawn(3). Throws a system error if the start fails.
 *
 * child_process would fork, which copies the node's page tables and causes a fault on each page written afterwards. For a
 * node of 150 MB that costs more than most contracts.
 */
export function startProcess({ command, dir, env, stdio, libc }: StartOptions): StartedProcess {
  libc.protectDescriptors?.()
  const pid = libc.spawn(command.file, command.args, env, dir, stdio)
  awaited.add(pid)
  let exit: Promise<Exit> | null = null
  const whenEnded = () => {
    exit ??= waitFor(pid, libc)
    return exit
  }
  return { pid, whenEnded }
}

function waitFor(pid: number, libc: Pick<Libc, 'wait'>): Promise<Exit> {
  return new Promise((resolve) => {
    const poll = (): void => {
      const status = libc.wait(pid)
      if (status === null) return
      awaited.delete(pid)
      process.off('SIGCHLD', poll)
      clearInterval(timer)
      resolve(readStatus(status))
    }
    const timer = setInterval(poll, POLL_MS)
    process.on('SIGCHLD', poll)
    poll()
  })
}

const SIGNALS = new Map(Object.entries(constants.signals).map(([name, number]) => [number, name]))

/** A shell and bwrap report signal n as the exit code 128 + n. */
export function readShellCode(code: number): Exit {
  const signal = SIGNALS.get(code - 128)
  return signal === undefined ? { exitCode: code, signal: null } : { exitCode: null, signal }
}

export function toShellCode(status: number): number {
  return readStatus(status).exitCode ?? 128 + (status & 0x7f)
}

/** Decodes a status of wait(2). */
export function readStatus(status: number): Exit {
  const signal = status & 0x7f
  if (signal === 0) return { exitCode: (status >> 8) & 0xff, signal: null }
  return { exitCode: null, signal: SIGNALS.get(signal) ?? `signal ${signal}` }
}
