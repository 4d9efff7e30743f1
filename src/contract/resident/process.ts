/**
 * The process of a resident program, which is a contract that stays alive between executions to save its start-up time
 * (protocols/resident.md).
 *
 * The program must not change the state between executions, so it is suspended with SIGSTOP after each one and
 * continued with SIGCONT for the next. It is killed instead if keeping it would be unsafe: when it holds too much
 * memory, has a file of the state mapped for writing, or keeps running although it was suspended. keeper.ts then starts
 * a new one.
 */

import { fstatSync, ftruncateSync } from 'node:fs'
import { Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { toError } from '../../base/util/thrown.ts'
import { startError } from '../errors.ts'
import { Lifeline } from '../posix-fallback/lifeline.ts'
import { GONE_WAIT_MS, sendSignal } from '../process/kill.ts'
import type { ProcessTotals } from '../process/process-group.ts'
import { isAtRest } from '../process/process-tree.ts'
import type { Exit } from '../process/start.ts'
import { LogPipe } from '../run/log-pipe.ts'
import type { RunContext } from '../run/types.ts'
import type { RunningContract, StartSpec } from '../start/types.ts'
import { closeQuietly } from '../temp-files.ts'
import { STANDARD_INPUT } from './frames.ts'
import { mapsStateForWriting } from './mappings.ts'

/** The kernel counts a process's CPU time over its whole life, so only the watchdog can limit that of one execution. */
const LIFETIME_CPU_SECONDS = 1_000_000
const PAUSE_CHECK_MS = 1000
/**
 * A process that serves reads may stay awake this long before it is suspended and its limits are checked. This equals
 * the watchdog's polling interval.
 */
const READER_AWAKE_MS = 50
/** A thread that waits in the kernel, as after vfork, may never stop. */
const STOP_WAIT_MS = 1000
/** A program that forks while it is being stopped gets this many passes. */
const STOP_PASSES = 4
/**
 * A program that holds more than this share of its memory or /tmp limit is restarted, so that leftovers of earlier
 * executions do not fail a later one.
 */
const KEPT_SHARE = 3 / 4
/** A program that answers without reading would let its frames pile up in the node. */
const UNREAD_BYTES_MAX = 16 * 1024 * 1024
/** A pipe holds this much. */
const READ_BYTES = 64 * 1024

/** The program's descriptor for marks follows those for frames. */
export const MARKS_FD = 5

/** A resident program's processes and descriptors. The processes are suspended between executions. */
export class ResidentProcess {
  /**
   * Receives what the program writes to the node, in a buffer that the next call overwrites. If the program writes
   * while this is null, it is killed.
   */
  onData: ((chunk: Buffer) => void) | null = null
  /** Awaiting `ended` in each execution would keep all of them in memory until the program's end. */
  #onEnded: (exit: Exit | Error) => void = () => {}
  isAdapter = false
  /** Resolves when all processes are gone and all that they wrote is read. */
  readonly ended: Promise<Exit | Error>
  readonly toContract: Socket
  readonly logs: readonly [stdout: LogPipe, stderr: LogPipe]
  /** The file of the program's marks, where requests have a budget. */
  #marks: number | null = null
  #hasServed = false
  readonly #contract: RunningContract
  readonly #spec: StartSpec
  readonly #fromContract: Socket
  /** Kills the program if the node dies. A suspended process would never notice that by itself. */
  readonly #lifeline = new Lifeline()
  /** True for the adapter of a web server in ledgers, whose memory is more than a cache of the state. */
  isServer = false
  /** Why this process may not run again, if the node has decided that between executions. */
  endCause: string | null = null
  /** A server that holds too much is not killed. It saves and ends before the next execution. */
  isLarge = false
  #isOver = false
  /** The CPU time of earlier executions. */
  #cpuSeconds = 0
  readonly #stopped: number[] = []
  /** The processes behind those, if a whole group was stopped. */
  #paused: readonly number[] = []
  #wokenMs = performance.now()
  #pauseTimer: NodeJS.Timeout | undefined

  private constructor(contract: RunningContract, spec: StartSpec, fds: [number, number], logs: [LogPipe, LogPipe]) {
    this.#contract = contract
    this.#spec = spec
    this.logs = logs
    this.toContract = new Socket({ fd: fds[0], readable: false }).on('error', () => {})
    const buffer = Buffer.allocUnsafeSlow(READ_BYTES)
    const callback = (length: number): boolean => {
      if (this.onData === null) this.kill()
      else this.onData(buffer.subarray(0, length))
      return true
    }
    const options = { fd: fds[1], writable: false, onread: { buffer, callback } }
    this.#fromContract = new Socket(options).on('error', () => {})
    this.ended = this.#follow().catch(toError)
    void this.ended.then((exit) => this.#onEnded(exit))
  }

  /** Throws ContractError 'start-failed'. */
  static async start({ tools, supervisor, clock }: RunContext, spec: StartSpec): Promise<ResidentProcess> {
    const { libc, files, stdout, stderr, times } = tools
    const given: number[] = []
    const own: number[] = []
    const logs: LogPipe[] = []
    try {
      for (const [at, log] of [stdout, stderr].entries())
        logs.push(new LogPipe(libc, log.open(), spec.limits.logBytes, times[at]))
      given.push(files.openContent([STANDARD_INPUT]))
      for (const contractsEnd of [0, 1]) {
        for (const [end, fd] of libc.openPipe().entries()) {
          if (end === contractsEnd) given.push(fd)
          else own.push(fd)
        }
      }
      const marks = clock === null ? [] : [files.openAppend()]
      own.push(...marks)
      const lasting = { ...spec, limits: { ...spec.limits, cpuSeconds: LIFETIME_CPU_SECONDS } }
      const contract = await supervisor.start(lasting, [
        ...given.toSpliced(1, 0, ...logs.map(({ fd }) => fd)),
        ...marks
      ])
      const process = new ResidentProcess(contract, spec, own as [number, number], logs as [LogPipe, LogPipe])
      process.#marks = marks[0] ?? null
      return process
    } catch (error) {
      own.forEach(closeQuietly)
      for (const log of logs) log.close()
      throw startError(error)
    } finally {
      given.forEach(closeQuietly)
    }
  }

  /** True once the processes are ending, for whatever reason. */
  get isOver(): boolean {
    return this.#isOver
  }

  get isDebugger(): boolean {
    return this.#contract.isDebugger === true
  }

  get hasMarks(): boolean {
    return this.#marks !== null
  }

  /** V8 would put a function that is assigned where it is written into the old generation, with its whole execution. */
  listen(onEnded: (exit: Exit | Error) => void, onData: (chunk: Buffer) => void): void {
    this.#onEnded = onEnded
    this.onData = onData
  }

  /** Empties the file of marks for the next execution. Returns it, and whether the program has ever written to it. */
  resetMarks(): [fd: number, hasServed: boolean] {
    const fd = this.#marks as number
    this.#hasServed ||= fstatSync(fd).size > 0
    ftruncateSync(fd)
    return [fd, this.#hasServed]
  }

  /** Closes what outlasts the processes. */
  close(): void {
    for (const log of this.logs) log.close()
    if (this.#marks !== null) closeQuietly(this.#marks)
    this.#marks = null
  }

  /** True if the program can serve another execution. */
  isUsable(): boolean {
    if (this.#contract.isStale?.(this.isServer)) this.endCause ??= 'a file that its sandbox shows or hides has changed'
    return !this.#isOver && this.endCause === null
  }

  /** The CPU time counts from the end of the last execution. */
  measure(max: number): ProcessTotals {
    const totals = this.#contract.measure(max)
    return { ...totals, cpuSeconds: totals.cpuSeconds - this.#cpuSeconds }
  }

  /** Counts the CPU time from now on. `rest` does that too, so this is for a program that is never suspended. */
  resetCpuTime(): void {
    this.#cpuSeconds = this.#contract.measure(this.#spec.limits.processes).cpuSeconds
  }

  /**
   * Suspends the program after an execution. That costs more than a read does, so a program that cannot write is
   * suspended a little later, in case more reads follow.
   */
  rest(): void {
    const leftMs = this.#spec.view?.isReadOnly ? this.#wokenMs + READER_AWAKE_MS - performance.now() : 0
    if (leftMs > 0) this.#pauseTimer = setTimeout(() => this.#pause(), leftMs).unref()
    else this.#pause()
  }

  /** Stops all processes, or kills them if they should not serve another execution. */
  #pause(): void {
    const cause = this.#stopAll()
    if (cause !== null) this.#end(cause)
  }

  /** Returns why they must be killed instead, or null. */
  #stopAll(): string | null {
    const { processes } = this.#spec.limits
    const { group } = this.#contract
    for (let pass = 0; pass < STOP_PASSES && !this.#isOver; pass++) {
      const totals = this.#contract.measure(processes)
      const { cpuSeconds } = totals
      // The tracer is the first process. It must run on, because the stop of each other process passes through it.
      const pids = totals.pids.slice(this.#spec.tracing === undefined ? 0 : 1)
      this.isLarge = this.#isLarge(totals)
      if (this.isLarge && !this.isServer) return 'it holds too much'
      if (totals.count > processes || this.toContract.writableLength > UNREAD_BYTES_MAX)
        return 'it has too many processes, or does not read its input'
      const running = (group === undefined ? pids : [-group]).filter((pid) => !this.#stopped.includes(pid))
      for (const pid of running) sendSignal(pid, 'SIGSTOP')
      this.#stopped.push(...running)
      // Measure again to catch a child that was forked meanwhile. A lone process skips this, because a second pass
      // costs as much as a small execution, and it rarely forks at this very moment.
      if (running.length > 0 && this.#stopped.length > 1) continue
      if (this.#spec.view?.isReadOnly !== true && pids.some((pid) => mapsStateForWriting(pid, this.isAdapter)))
        return 'it keeps a file of the state mapped for writing'
      this.#cpuSeconds = cpuSeconds
      this.#paused = pids
      this.#watchPause()
      return null
    }
    return this.#isOver ? 'its adapter has ended' : 'it went on starting processes after its ledger'
  }

  #end(cause: string): void {
    this.endCause ??= cause
    this.kill()
  }

  /** Waits until `rest` has taken effect. A signal stops a thread only once that has finished its system call. */
  async awaitRest(): Promise<void> {
    const endMs = performance.now() + STOP_WAIT_MS
    while (!this.#isOver && !this.#paused.every(isAtRest) && performance.now() < endMs) await delay(1)
  }

  resume(): void {
    clearInterval(this.#pauseTimer)
    if (this.#stopped.length > 0) this.#wokenMs = performance.now()
    for (const pid of this.#stopped.splice(0)) sendSignal(pid, 'SIGCONT')
  }

  kill(): boolean {
    const wasOver = this.#isOver
    this.#isOver = true
    return !wasOver && this.#contract.kill()
  }

  #isLarge({ residentBytes, tmpBytes = 0 }: ProcessTotals): boolean {
    const { limits } = this.#spec
    return residentBytes > KEPT_SHARE * limits.memoryBytes || tmpBytes > KEPT_SHARE * limits.tmpBytes
  }

  /** If the lifeline cannot be opened, the program runs without one. The node's next start kills any leftovers. */
  async #tieToNode(): Promise<void> {
    const { looseGroup } = this.#contract
    if (looseGroup === undefined) return
    await this.#lifeline.open().catch(() => {})
    this.#lifeline.hold(looseGroup)
  }

  /**
   * Kills a suspended program that keeps using CPU time: it can wake itself with a timer that sends SIGCONT. The first
   * increase is tolerated, because it may belong to the last execution.
   */
  #watchPause(): void {
    let rises = 0
    this.#pauseTimer = setInterval(() => {
      const { cpuSeconds } = this.measure(this.#spec.limits.processes)
      this.#cpuSeconds += cpuSeconds
      if (cpuSeconds > 0 && ++rises > 1) this.#end('it has computed between two ledgers')
    }, PAUSE_CHECK_MS).unref()
  }

  async #follow(): Promise<Exit | Error> {
    const closed = new Promise((resolve) => this.#fromContract.once('close', resolve))
    const tied = this.#tieToNode()
    const exit = await this.#contract.whenEnded()
    this.#isOver = true
    clearInterval(this.#pauseTimer)
    try {
      await this.#contract.clear()
      // A process that has escaped the node may keep the pipe open.
      await Promise.race([closed, delay(GONE_WAIT_MS, null, { ref: false })])
    } finally {
      this.#fromContract.destroy()
      this.toContract.destroy()
      await tied.then(() => this.#lifeline.close())
    }
    return exit
  }
}
