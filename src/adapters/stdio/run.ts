/** One run of a command: starts it, collects its output within the limits, and ends what it leaves behind. */
import { closeSync } from 'node:fs'
import { runningNow, setRunningTimeout } from '../../sdk/node/running-clock.ts'
import { ANSWER_BYTES_MAX } from '../budget.ts'
import { IS_SANDBOXED, isAlive, listGroup, listSandboxed } from '../machine.ts'
import type { AdapterOptions } from '../options.ts'
import { failLedger, NOT_FOUND, type Start, signalQuietly, startProgram, warnOperator } from '../program.ts'
import { awaitEnd, endProcesses, Quiet } from '../quiet.ts'
import { world } from '../world.ts'
import type { CommandLine } from './command-line.ts'
import { ErrorStream } from './printed.ts'
import { HAS_HELPERS, type RunFolders } from './run-folders.ts'
import { openStreams } from './streams.ts'

/** The limit on CPU time, as a multiple of the timeout. It kills a run whose adapter has died. */
const ORPHAN_FACTOR = 16
/** Without the option `linger`, a run waits this long for the processes that its program has left behind. */
const LEFTOVERS_MS = 1000
/** Their timers of this further time then run at once. */
const DRAIN_MS = 60_000
const LEFT = 'the program has left a process behind'
const SET_LINGER = 'set "linger" in "adapteroptions" of contract.json'
const STILL_BUSY = { cut: 'time', failure: `${LEFT}, which was still busy at the timeout` } as const
const READ_HAS_LEFTOVERS = {
  cut: null,
  failure: `${LEFT}, which may have more to save: send a request. If it never has, its operators can ${SET_LINGER} to 0`
}
const STOPPED = `${LEFT}, which was stopped. To say by when it has saved all, ${SET_LINGER}`

export type Place = Pick<Start, 'stateDir' | 'guard'>

interface Command extends CommandLine, Place, Pick<Start, 'bin' | 'env'> {
  words: readonly string[]
  folders: RunFolders
}

export interface Run {
  stdout: Buffer
  /** The first 4 KiB of standard error, which an answer may have. */
  stderr: Buffer
  /** Its start and its end. */
  errors: Buffer
  /** Null if the program has exited with 0. */
  failure: string | null
  /** Why the adapter has killed the program, if it has. The output up to that moment differs between nodes. */
  cut: 'time' | 'size' | null
}

function describeExit(code: number | null, signal: string | null): string | null {
  if (code === NOT_FOUND) return `the program was not found, or exited with ${code}`
  if (code === null) return `the program was killed by ${signal}`
  return code === 0 ? null : `the program exited with ${code}`
}

/**
 * Lists the processes that a run has left behind. A daemon leaves its process group, and is found only in a sandbox.
 */
const listLeftovers = (group: number): number[] => (IS_SANDBOXED ? listSandboxed().filter(isAlive) : listGroup(group))

/**
 * A program may leave its saving to a process in the background. Returns why the run has failed, if such a process may have
 * had more to save. With `linger`, the project has said when all is saved.
 */
async function endLeftovers(group: number, endMs: number, { linger }: AdapterOptions, isRead: boolean) {
  const pids = () => listLeftovers(group)
  const leftMs = () => Math.max(0, endMs - runningNow())
  const settle = () => new Quiet(pids).wait(leftMs(), 0, false)
  if (await awaitEnd(pids, Math.min(linger ?? LEFTOVERS_MS, leftMs()))) return null
  let isQuiet = await settle()
  if (linger === undefined && isQuiet && world.isLogical && pids().length > 0) {
    world.endRequest()
    world.runAhead(DRAIN_MS, 'monotonic')
    world.releaseTimers()
    isQuiet = await settle()
  }
  const isLeft = pids().length > 0
  await endProcesses(pids, Math.min(LEFTOVERS_MS, leftMs()))
  if (linger !== undefined || !isLeft) return null
  if (!isQuiet) return STILL_BUSY
  // No timer of a read can be run ahead.
  if (isRead) return READ_HAS_LEFTOVERS
  warnOperator(STOPPED)
  return null
}

/** Runs the program as the leader of a new process group, and leaves no process of that group behind. */
export function runCommand({ words, input, folders, ...start }: Command, options: AdapterOptions): Promise<Run> {
  const { timeout, home } = options
  const cpuSeconds = ORPHAN_FACTOR * timeout
  // Only a command line pays for these, which take a further process.
  const needsStreams = options.input === 'arguments' && process.platform === 'linux'
  const streams = needsStreams ? openStreams(folders.root, input) : null
  const child = startProgram(words, {
    ...start,
    ...(HAS_HELPERS && !start.guard && { guard: [folders.provide('write-guard'), 'off', '', ''] }),
    env: { ...start.env, ...folders.providePython() },
    home,
    runFolder: folders.root,
    preload: () => folders.provide('entropy'),
    stdio: streams?.fds ?? 'pipe',
    detached: true,
    cpuSeconds
  })
  for (const fd of streams?.fds ?? []) closeSync(fd)
  const outputs = streams?.outputs ?? [child.stdout, child.stderr]
  const endMs = runningNow() + timeout * 1000
  const killGroup = (): unknown => child.pid !== undefined && signalQuietly(-child.pid, 'SIGKILL')
  const stdout: Buffer[] = []
  let stdoutBytes = 0
  const stderr = new ErrorStream()
  let cut: Pick<Run, 'cut' | 'failure'> | null = null
  const stop = (why: Run['cut'], failure: string): void => {
    cut ??= { cut: why, failure }
    killGroup()
    // A process that has left the group may hold the pipes.
    for (const stream of [child.stdin, ...outputs]) stream?.destroy()
  }
  const cancelTimeout = setRunningTimeout(() => stop('time', `the program took more than ${timeout} s`), timeout * 1000)
  child.stdin?.on('error', () => {}).end(input)
  outputs[0]?.on('data', (chunk: Buffer) => {
    stdoutBytes += chunk.length
    if (stdoutBytes > ANSWER_BYTES_MAX) stop('size', `the program wrote more than ${ANSWER_BYTES_MAX} bytes`)
    else stdout.push(chunk)
  })
  outputs[1]?.on('data', (chunk: Buffer) => stderr.add(chunk))
  const endings = streams?.outputs.map((stream) => new Promise((resolve) => stream.on('close', resolve))) ?? []
  return new Promise((resolve) => {
    // Only this node lacks the processes or the memory, so the request must not be blamed.
    child.on('error', (error) => failLedger(`the program could not be started: ${error.message}`))
    child.on('close', async (code, signal) => {
      await Promise.all(endings)
      cancelTimeout()
      const group = child.pid as number
      if (cut === null && code === 0) cut = await endLeftovers(group, endMs, options, 'HP_READONLY' in start.env)
      else await endProcesses(() => listLeftovers(group), 0)
      resolve({
        stdout: Buffer.concat(stdout),
        stderr: stderr.start,
        errors: stderr.excerpt,
        ...(cut ?? { cut: null, failure: describeExit(code, signal) })
      })
    })
  })
}
