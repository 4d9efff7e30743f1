/**
 * The node's handle on a launcher, the small C program in src/contract/native/launcher.
 *
 * Creating a sandbox for every ledger would cost more than most contracts do. A launcher is therefore started once,
 * inside its sandbox if there is one, and prepares the contract's next process in advance. For each execution the node
 * sends it an order with the contract's descriptors, and receives reports such as `started` and `ended`. `Starter` owns
 * the launcher, and replaces it when the program, the limits or a mounted file has changed.
 */

import { constants } from 'node:os'
import { isDeepStrictEqual } from 'node:util'
import type { Logger } from 'pino'
import { systemError } from '../../base/system/libc/binding.ts'
import { setActiveTimeout } from '../../base/util/active-clock.ts'
import { errnoName } from '../../base/util/thrown.ts'
import { agreedExecError, execError } from '../errors.ts'
import { enterGroups, openFilesLimit, resourceLimits } from '../process/command.ts'
import { GONE_WAIT_MS } from '../process/kill.ts'
import { type Processes, ProcessGroup } from '../process/process-group.ts'
import {
  type Exit,
  KILLED,
  readShellCode,
  readStatus,
  type StartedProcess,
  startProcess,
  toShellCode
} from '../process/start.ts'
import type { SandboxLaunch } from '../sandbox/launch.ts'
import { SandboxProcesses } from '../sandbox/processes.ts'
import type { FilterPart } from '../sandbox/seccomp.ts'
import type { InterpreterStart } from '../start/interpreter.ts'
import {
  environmentOf,
  type RecordProcess,
  type RunningContract,
  type StartSpec,
  type StartTools
} from '../start/types.ts'
import { closeQuietly, readWhole } from '../temp-files.ts'
import { type ConnectionCalls, LauncherConnection } from './connection.ts'
import { encodeSetup, type LauncherMode, type Order, PROGRAM_FD, type Report } from './protocol.ts'
import { addRemoteAddresses } from './remote-addresses.ts'

/** A launcher answers within milliseconds, so only a stuck machine reaches this timeout. */
const START_TIMEOUT_MS = 10_000
/** Nodes need not agree on a read, so its sandbox may notice a change of the system's files this much later. */
const READ_SYSTEM_AGE_MS = 1000
/**
 * Bounds how long the launcher waits after an execution before it creates the next namespaces. It waits for half of the
 * last pause between executions, so that this work does not delay the answers to users.
 */
const REST_MS = { min: 5, max: 100 }
const NO_FILTER = new Uint8Array()
const STDERR_BYTES_MAX = 300

/** The sandbox has lost or gained a mount since it was made. */
export class StaleSandbox extends Error {}

export interface LauncherOptions extends StartTools {
  libc: StartTools['libc'] & ConnectionCalls
  /** A descriptor of the compiled launcher.c. */
  program: number
  log: Logger
  mode: LauncherMode
  spec: StartSpec
  /** The init process of a standing sandbox may trace this interpreter, to start it ahead. */
  interpreter?: InterpreterStart | null
}

/**
 * One launcher process, with its sandbox if it has one. It starts executions of a single program under fixed limits.
 * Killing an execution also kills the launcher.
 */
export class Launcher {
  /** Whether the last execution got an interpreter that was started ahead. */
  wasAhead = false
  readonly #options: LauncherOptions
  readonly #connection: LauncherConnection
  /** This file holds what the shell and bwrap say if they fail. */
  readonly #stderr: number = -1
  readonly #launch: SandboxLaunch | null = null
  readonly #child: StartedProcess
  /** The launcher and all its descendants. */
  readonly #processes: Processes
  /** A busy launcher may have processes of a contract. */
  #state: 'idle' | 'busy' | 'killed' = 'idle'
  /** The pid that was last passed to `record`. A sandbox is recorded once, and an unconfined contract at each start. */
  #recorded: number | null = null
  #lastOrder: Order | null = null
  #endedMs = performance.now()
  #closing: Promise<void> | null = null

  /** Throws a system error. */
  constructor(options: LauncherOptions) {
    this.#options = options
    const { libc, files, group, sandbox, mode, spec } = options
    this.#connection = new LauncherConnection(libc)
    const given: number[] = [...this.#connection.childEnds]
    try {
      this.#stderr = files.openAppend()
      given.push(files.openContent(this.#encodeSetup()))
      const stdio = [this.#stderr, this.#stderr, this.#stderr, ...given, options.program]
      const program = {
        file: `/proc/self/fd/${PROGRAM_FD}`,
        args: [...(spec.wrapper ?? []), spec.binary, ...spec.args]
      }
      if (sandbox !== null && mode !== 'unconfined') {
        this.#launch = sandbox.prepare({ ...spec, method: mode, program, givenFds: stdio.length })
        stdio.push(...this.#launch.fds)
      }
      group?.setLimits(spec.limits)
      const command = enterGroups(this.#launch?.command ?? program, group?.joinFiles ?? [])
      this.#child = startProcess({ command, dir: spec.dir, env: spec.env, stdio, libc })
    } catch (error) {
      this.#closeDescriptors()
      throw error
    } finally {
      given.forEach(closeQuietly)
    }
    const { pid } = this.#child
    this.#processes =
      this.#launch === null ? new ProcessGroup(pid, null, libc) : new SandboxProcesses(pid, this.#launch, libc, group)
  }

  get hasInterpreter(): boolean {
    return Boolean(this.#options.interpreter)
  }

  /** Returns why an execution of `spec` would differ from that in a new launcher, or null. */
  findDifference(spec: StartSpec): string | null {
    const { spec: own, group } = this.#options
    if (this.#state !== 'idle' || !this.#connection.isOpen) return 'the launcher has ended'
    if (!isDeepStrictEqual(spec, own)) return 'the program or its limits have changed'
    // The memory of a waiting interpreter is the next execution's own. The group was measured before its start.
    if (!this.#lastOrder?.isAhead && group?.isBurdened(spec.limits))
      return 'earlier executions have left memory in the control group'
    const path = this.#launch?.layout.host.findChange(this.#systemAgeMs) ?? null
    return path === null ? null : `${path} has changed`
  }

  get #systemAgeMs(): number {
    return this.#options.spec.view?.isReadOnly ? READ_SYSTEM_AGE_MS : 0
  }

  /** Starts the interpreter for an execution like the last one. Returns false if that is not possible now. */
  async startAhead(): Promise<boolean> {
    const { spec, group, files, libc } = this.#options
    const last = this.#lastOrder
    if (last === null || last.isAhead || this.#state !== 'idle' || group?.isBurdened(spec.limits)) return false
    // The placeholders are of the same kinds as the real descriptors: a file, and pipes for the logs.
    const stdin = files.openContent([])
    const opened = [stdin]
    try {
      const [readEnd, log] = libc.openPipe()
      opened.push(readEnd, log)
      await this.#order({ ...last, isAhead: true }, [stdin, log, log])
    } finally {
      opened.forEach(closeQuietly)
    }
    return true
  }

  /** Starts an execution. If this throws, the contract has got no input, and the launcher is closed. */
  async start(fds: readonly number[], record: RecordProcess): Promise<RunningContract> {
    const { spec, group, libc, sandbox } = this.#options
    const cancelTimeout = setActiveTimeout(() => this.#kill(), Math.max(START_TIMEOUT_MS, spec.limits.execTimeoutMs))
    this.#state = 'busy'
    try {
      const pid = this.#launch === null ? await this.#expect('waiting') : this.#child.pid
      if (pid !== this.#recorded) record(pid)
      this.#recorded = pid
      const fdCount = fds.length
      const restMs = Math.round(Math.max(REST_MS.min, Math.min(REST_MS.max, (performance.now() - this.#endedMs) / 2)))
      await this.#order({ fdCount, openFilesLimit: openFilesLimit(spec.limits, fdCount), isAhead: false, restMs }, fds)
      this.wasAhead = (await this.#expect('started')) === 1
      // The launcher may replace its network until now, and an adapter does nothing before its first frame.
      if (spec.hasRemoteAddresses && sandbox?.hasOwnNetwork) await this.#addRemoteAddresses()
      const unconfined = this.#launch === null ? new ProcessGroup(pid, group, libc, this.#child.pid) : null
      return this.#follow(unconfined)
    } catch (error) {
      await this.close()
      throw error
    } finally {
      cancelTimeout()
    }
  }

  /** Stops the launcher and all its descendants, and waits until they have exited. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Without them, the adapter refuses each server that would see the loopback. */
  async #addRemoteAddresses(): Promise<void> {
    const { program, libc, log } = this.#options
    const pid = this.#launch?.firstPid() ?? null
    const refusal = pid === null ? 'it has no process' : await addRemoteAddresses(pid, program, libc)
    if (refusal !== null) log.warn(`The sandbox gets no remote address for the server's callers: ${refusal}.`)
  }

  #order(order: Order, fds: readonly number[]): Promise<void> {
    this.#lastOrder = order
    return this.#connection.order(order, fds)
  }

  #encodeSetup(): Uint8Array[] {
    const { mode, sandbox, spec, interpreter = null } = this.#options
    const filter = (part: FilterPart) => sandbox?.filter(part, spec) ?? NO_FILTER
    const tasks = mode === 'unconfined' ? undefined : sandbox?.taskLimit(spec.limits, mode)
    return encodeSetup({
      dir: spec.workDir ?? spec.dir,
      env: environmentOf(spec),
      mode,
      hasOwnNetwork: sandbox?.hasOwnNetwork ?? false,
      filters: this.hasInterpreter
        ? [filter('inherited-by-tracer'), filter('rest'), filter('tracing')]
        : [filter('inherited'), filter('rest'), NO_FILTER],
      interpreter,
      limits: resourceLimits(spec.limits, { tasks }),
      tmpBytes: spec.limits.tmpBytes
    })
  }

  async #expect(kind: Report['kind']): Promise<number> {
    const report = await this.#connection.next()
    if (report !== null && report.kind === kind) return report.value
    if (report?.kind === 'failed' && report.value === constants.errno.ESTALE)
      throw new StaleSandbox('a mount has changed')
    if (report?.kind === 'failed') throw systemError('the launcher has failed', report.value)
    const words = Buffer.from(readWhole(this.#stderr, STDERR_BYTES_MAX)).toString().trim()
    throw new Error(words === '' ? 'the launcher has ended' : words)
  }

  /** @param unconfined the contract's processes if there is no sandbox */
  #follow(unconfined: ProcessGroup | null): RunningContract {
    return {
      looseGroup: unconfined?.leader,
      isStale: (outlastsUpdates) => this.#launch?.layout.host.isStale(this.#systemAgeMs, outlastsUpdates) === true,
      measure: (max) => (unconfined ?? this.#processes).measure(max),
      kill: () => {
        unconfined?.kill()
        return this.#kill()
      },
      clear: async () => {
        if (this.#state === 'idle') return false
        await this.close()
        await unconfined?.clear()
        return true
      },
      whenEnded: () => this.#whenEnded(),
      // An unconfined contract can pass its descriptors to any process of the machine.
      canReuseOutputs: () => unconfined === null && this.#state === 'idle'
    }
  }

  async #whenEnded(): Promise<Exit | Error> {
    const report = await this.#connection.next()
    this.#endedMs = performance.now()
    if (report?.kind === 'failed') {
      const { binary, agreedEnv } = this.#options.spec
      return (agreedEnv === undefined ? execError : agreedExecError)(errnoName(report.value), binary)
    }
    if (report?.kind !== 'ended' && report?.kind !== 'ended-with-strays') return KILLED
    if (report.kind === 'ended' && this.#state === 'busy') this.#state = 'idle'
    // All sandboxed nodes must report the same exit, and bwrap without a launcher reports only a shell's exit code.
    return this.#launch === null ? readStatus(report.value) : readShellCode(toShellCode(report.value))
  }

  #kill(): boolean {
    this.#state = 'killed'
    return this.#processes.kill()
  }

  async #close(): Promise<void> {
    if (this.#state !== 'idle') this.#kill()
    this.#connection.close()
    const timer = setTimeout(() => this.#kill(), GONE_WAIT_MS)
    await this.#child.whenEnded()
    clearTimeout(timer)
    try {
      await this.#processes.clear()
      await this.#options.group?.clear()
    } finally {
      this.#closeDescriptors()
    }
  }

  #closeDescriptors(): void {
    this.#connection.close()
    this.#launch?.close()
    closeQuietly(this.#stderr)
  }
}
