import { chmodSync, statSync } from 'node:fs'
import type { Hash } from '../../base/model/index.ts'
import type { ProgramFault } from '../../base/model/program-fault.ts'
import { startError } from '../errors.ts'
import type { ContractLimits } from '../limits.ts'
import type { DiskUsage } from '../process/disk-usage.ts'
import { FreeSpaceGuard } from '../process/free-space.ts'
import { type Exit, KILLED, readShellCode } from '../process/start.ts'
import { Watchdog } from '../process/watchdog.ts'
import type { DeviceGuard } from '../sandbox/devices.ts'
import type { Intercept, RecordProcess, RunningContract, StartSpec } from '../start/types.ts'
import { explainProgram } from './hints.ts'
import { LogPipe } from './log-pipe.ts'
import { findProgramFaults } from './program-faults.ts'
import type { RunTools } from './tools.ts'

/** The descriptors of one process, and the node's work on them. */
export interface Channels {
  /** The index is the descriptor's number in the process. 1 and 2 are the logs, for which the process gets pipes. */
  fds: readonly number[]
  /** The process has its own copies now. */
  onStarted?(): void
  /** Returns the reason if the running process has exceeded a limit. */
  check?(): string | null
  /** @param areFree whether the start resets outputs, and no process can hold them any longer */
  onEnded?(areFree: boolean): void
}

type Hooks = Omit<Channels, 'fds'>

export interface SupervisorOptions {
  /** The hash of the execution's ledger. */
  lcl: Hash
  dir: string
  tools: RunTools
  /** A read must not be blamed for what a ledger's run writes meanwhile. */
  isRead?: boolean
  /** Null if the program can write nowhere on the disk. */
  disk: DiskUsage | null
  devices: DeviceGuard
  record: RecordProcess
  intercept?: Intercept | undefined
  /** A program has printed more than its log takes. */
  onLogCut: () => void
}

/**
 * Runs the processes of one execution in turn, and enforces the limits: it starts a program, polls it with a watchdog,
 * kills it if necessary, removes leftover processes and checks the disk. All three interfaces use it. The first reason
 * for a failure is the one that is kept.
 */
export class Supervisor {
  /** What the library of the last program has reported. */
  faults: ProgramFault[] = []
  /** Hears at each poll how long the program has been idle, and may return a reason to kill it. */
  checkIdle: (idleMs: number) => string | null = () => null
  readonly #options: SupervisorOptions
  /** Null unless the contract's processes may be alive. */
  #contract: RunningContract | null = null
  #failure: string | null = null
  #firstSpec: StartSpec | null = null
  #mayHaveHitCpuLimit = false
  /** The mode of the node directory before the contract could change it. */
  readonly #dirMode: number | null = null
  readonly #freeSpace: FreeSpaceGuard | null = null

  constructor(options: SupervisorOptions) {
    this.#options = options
    if (options.disk === null || options.isRead) return
    this.#dirMode = modeOf(options.dir)
    this.#freeSpace = new FreeSpaceGuard(options.dir)
  }

  /** The limit that was exceeded, or the reason given to `kill`. */
  get failure(): string | null {
    return this.#failure
  }

  /** The kernel sends SIGKILL to a process that ignores SIGXCPU. True if that may have killed the last program. */
  get mayHaveHitCpuLimit(): boolean {
    return this.#mayHaveHitCpuLimit
  }

  /** The next execution most likely begins with the same start. */
  get firstSpec(): StartSpec | null {
    return this.#firstSpec
  }

  /** Runs a program until none of its processes is left. Throws ContractError 'start-failed'. */
  async run(spec: StartSpec, channels: Channels): Promise<Exit> {
    this.#firstSpec ??= spec
    const pipes: LogPipe[] = []
    let exit: Exit | undefined
    try {
      const contract = await this.start(spec, this.#pipeLogs(channels.fds, spec.limits, pipes))
      exit = await this.attend(contract, spec.limits, channels)
      return exit
    } finally {
      this.settleLogs(pipes, exit)
      for (const pipe of pipes) pipe.close()
    }
  }

  /** The first step of `run`. Throws ContractError 'start-failed'. */
  start(spec: StartSpec, given: readonly number[]): Promise<RunningContract> {
    const { tools, record, intercept } = this.#options
    const start = (asked: StartSpec, fds: readonly number[]) => tools.starter.start(asked, fds, record)
    return (intercept ?? start)(spec, given, start).catch((error: unknown) => {
      throw startError(error)
    })
  }

  /** The second step of `run`: it enforces the limits on a started program until it has exited. */
  async attend(contract: RunningContract, limits: ContractLimits, channels: Hooks): Promise<Exit> {
    const exit = await this.#follow(contract, limits, channels)
    if (exit instanceof Error) throw exit
    await this.#checkDisk(limits)
    this.#failure ??= checkKernelLimits(exit, limits)
    return exit
  }

  /** The last step of `run`. */
  settleLogs(pipes: readonly LogPipe[], exit: Exit | undefined): void {
    const { tools, onLogCut } = this.#options
    if (pipes.map((pipe) => pipe.settle()).includes(true)) onLogCut()
    // The explanation is for the operator. A failure's reason also goes to the users, and is the same on every node.
    const [, stderr] = pipes
    const tail = stderr?.tail ?? ''
    this.faults = findProgramFaults(tail, this.#options.lcl)
    // A library catches a handler's error, so an execution that lacks a package may succeed.
    for (const hint of [explainProgram(tail), exit?.exitCode ? tools.sandbox.explainFailure(tail) : null])
      if (hint !== null) stderr?.note(hint)
  }

  /** Returns `fds` with pipes in place of the logs, and adds each pipe to `pipes`. */
  #pipeLogs(fds: readonly number[], { logBytes }: ContractLimits, pipes: LogPipe[]): number[] {
    try {
      const { libc, times } = this.#options.tools
      for (const [at, log] of fds.slice(1, 3).entries()) pipes.push(new LogPipe(libc, log, logBytes, times[at]))
    } catch (error) {
      throw startError(error)
    }
    return fds.toSpliced(1, 2, ...pipes.map(({ fd }) => fd))
  }

  /** Kills the contract's processes, and fails the execution with `reason`. */
  kill(reason: string): void {
    this.#failure ??= reason
    this.#contract?.kill()
  }

  async #follow(contract: RunningContract, limits: ContractLimits, channels: Hooks): Promise<Exit | Error> {
    this.#contract = contract
    if (this.#failure !== null) contract.kill()
    const exit = contract.whenEnded()
    const watchdog = new Watchdog({
      processes: contract,
      limits,
      check: (pids, idleMs) => this.#check(channels, limits, pids) ?? this.checkIdle(idleMs),
      onLimit: (reason) => this.kill(reason)
    })
    try {
      channels.onStarted?.()
      const ended = await exit
      this.#mayHaveHitCpuLimit = isKilled(ended) && watchdog.mayHaveReachedCpuLimit()
      return ended instanceof Error && this.#failure !== null ? KILLED : ended
    } catch (error) {
      contract.kill()
      await exit
      throw error
    } finally {
      watchdog.stop()
      this.#contract = null
      // Leftover processes must not write while the outputs are read, or during the next ledger.
      await contract.clear()
      this.#restoreDirMode()
      channels.onEnded?.(contract.canReuseOutputs())
    }
  }

  #check(channels: Hooks, { stateBytes }: ContractLimits, pids: readonly number[]): string | null {
    this.#restoreDirMode()
    return channels.check?.() ?? this.#freeSpace?.poll() ?? this.#options.disk?.poll(stateBytes, pids) ?? null
  }

  /** Checks what the contract left on the disk when it exited. */
  async #checkDisk({ stateBytes }: ContractLimits): Promise<void> {
    const { disk, devices } = this.#options
    const device = devices.restore()
    if (device !== null) this.#failure ??= `it changed the mode of ${device}`
    if (this.#failure !== null || disk === null) return
    const reason = this.#freeSpace?.poll() ?? (await disk.finish(stateBytes))
    this.#failure ??= reason
  }

  /** By changing its directory's mode, a contract could lock the node out or let every local user in. */
  #restoreDirMode(): void {
    const { dir } = this.#options
    if (this.#dirMode !== null && modeOf(dir) !== this.#dirMode) chmodSync(dir, this.#dirMode)
  }
}

function isKilled(exit: Exit | Error): boolean {
  if (exit instanceof Error) return false
  return (exit.exitCode === null ? exit : readShellCode(exit.exitCode)).signal === 'SIGKILL'
}

function checkKernelLimits({ signal }: Exit, limits: ContractLimits): string | null {
  if (signal === 'SIGXCPU') return `CPU time limit of ${limits.cpuSeconds} s`
  return signal === 'SIGXFSZ' ? `limit of ${limits.fileBytes} bytes for a file` : null
}

function modeOf(dir: string): number | null {
  const stat = statSync(dir, { throwIfNoEntry: false })
  return stat === undefined ? null : stat.mode & 0o7777
}
