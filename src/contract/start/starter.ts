/**
 * Starts a contract's process, for the supervisor. At the node's start it probes the methods in `StartMethod`, and
 * keeps the cheapest that works. It owns the launcher, replaces it when it is stale, and uses the idle time between
 * executions to prepare the next sandbox or to start an interpreter ahead.
 */

import type { Logger } from 'pino'
import { type BoundLibc, hasCalls } from '../../base/system/libc.ts'
import { readNativeProgram } from '../../base/system/native-programs.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { findRemedy } from '../errors.ts'
import { Launcher, StaleSandbox } from '../launcher/launcher.ts'
import { DEFAULT_LIMITS } from '../limits.ts'
import { explainFailure } from '../sandbox/bwrap.ts'
import type { Sandbox } from '../sandbox/sandbox.ts'
import type { StartMethod } from '../sandbox/types.ts'
import { closeQuietly, readWhole } from '../temp-files.ts'
import { AheadPolicy, hasIdleCore } from './ahead-policy.ts'
import { startDirectly } from './direct.ts'
import { findInterpreterStart } from './interpreter.ts'
import { openTracer, type Tracing, tracerCommand } from './tracer.ts'
import type { RecordProcess, RunningContract, StartSpec, StartTools } from './types.ts'

/** Neither a shell nor bwrap exits with this code by itself. */
const PROBE_EXIT = 7
const PROBE_TIMEOUT_MS = 10_000
/** The probe gets the five descriptors of every contract, and the two of a user. */
const PROBE_FDS = 7
const LAUNCHER_CALLS = ['createProgram', 'openMessageSockets', 'openPipe', 'send'] as const
/** Even a new sandbox is stale if the host mounts something while it is being made. */
const ATTEMPTS_MAX = 3
/** The next single-use sandbox waits this long, so that the execution's results are sent first. */
const PREPARE_DELAY_MS = 5
/** An interpreter's start takes much more CPU time, so it also waits for the users' answers. */
const AHEAD_DELAY_MS = 20
/** Tracing a start costs CPU time too. On a busy machine, it pays only if the ledgers leave a pause. */
const BUSY_DELAY_MS = 100
/** After a tracing launcher has died at its start, new launchers do not trace for this long. */
const TRACE_RETRY_MS = 600_000

export interface StarterOptions extends StartTools {
  sandbox: Sandbox
  dir: string
  log: Logger
  mayTrace: boolean
  startsAhead: boolean
}

export interface StartFacts {
  /** This is known once the runner has started. */
  method: StartMethod
  /** Launchers that could not serve the next execution. */
  replaced: number
  /** The reason for the last replacement. */
  lastReason: string | null
}

/** Starts contracts by the cheapest method that works on this machine. */
export class Starter {
  readonly facts: StartFacts = { method: 'direct', replaced: 0, lastReason: null }
  readonly ahead = new AheadPolicy()
  readonly #options: StarterOptions
  #tools: StartTools
  #traceFromMs = 0
  #program: number | null = null
  #probing: Promise<void> | null = null
  #tracerProbe: Promise<boolean> | null = null
  #launcher: Launcher | null = null
  #prepareTimer: NodeJS.Timeout | undefined
  #preparing: Promise<void> | null = null

  constructor(options: StarterOptions) {
    this.#options = options
    this.#tools = options
  }

  /** Chooses the method once. Throws ContractError 'sandbox-missing' if the sandbox is required and does not work. */
  probe(): Promise<void> {
    this.#probing ??= this.#probe()
    return this.#probing
  }

  /** Starts a contract whose descriptors are `fds`, from 0 on. Throws a system error. */
  async start(spec: StartSpec, fds: readonly number[], record: RecordProcess): Promise<RunningContract> {
    if (spec.tracing === undefined) return await this.#start(spec, fds, record)
    // Each start gets its own file, because a contract could change the mode of one that it has held.
    const tracer = openTracer(this.#options.libc)
    if (tracer === null) throw new Error('this machine cannot run the tracer')
    try {
      return await this.#start({ ...spec, wrapper: tracerCommand(spec.tracing, fds.length) }, [...fds, tracer], record)
    } finally {
      closeQuietly(tracer)
    }
  }

  /** Finds out once whether the tracer works here, by running it. No contract may be running. */
  canTrace(): Promise<boolean> {
    this.#tracerProbe ??= this.probe().then(
      async () => this.#options.portable === undefined && (await this.#tryOut({ worldRevision: 0 })) === null
    )
    return this.#tracerProbe
  }

  async #start(spec: StartSpec, fds: readonly number[], record: RecordProcess): Promise<RunningContract> {
    clearTimeout(this.#prepareTimer)
    await this.#preparing
    const difference = this.#launcher?.findDifference(spec) ?? null
    if (difference !== null) await this.#discard(difference)
    for (let attempt = 1; ; attempt++) {
      const isNew = this.#launcher === null
      this.#launcher ??= this.#openLauncher(spec)
      if (this.#launcher === null) return await startDirectly(this.#tools, spec, fds, record)
      const launcher = this.#launcher
      try {
        const contract = await launcher.start(fds, record)
        this.ahead.executed(launcher.wasAhead)
        return contract
      } catch (error) {
        const isStale = error instanceof StaleSandbox
        await this.#discard((error as Error).message)
        // A security policy may kill an init process that tries to trace. Other faults come with a system error.
        if (isNew && !isStale && launcher.hasInterpreter && errorCodeOf(error) === undefined)
          this.#traceFromMs = performance.now() + TRACE_RETRY_MS
        else if ((isNew && !isStale) || attempt >= ATTEMPTS_MAX) throw error
      }
    }
  }

  /** Call this after each execution. While the node is idle, a single-use sandbox is replaced, or an interpreter starts. */
  prepareNext(spec: StartSpec): void {
    if (this.facts.method === 'single-use') {
      this.#prepareLater(PREPARE_DELAY_MS, async () => {
        await this.#closeLauncher()
        this.#launcher = this.#openLauncher(spec)
      })
    } else if (this.#launcher?.hasInterpreter && this.ahead.isWanted) {
      this.#prepareLater(AHEAD_DELAY_MS, async () => {
        if (hasIdleCore()) await this.#startAhead()
        else this.#prepareLater(BUSY_DELAY_MS, () => this.#startAhead())
      })
    }
  }

  async #startAhead(): Promise<void> {
    if (await this.#launcher?.startAhead()) this.ahead.startedAhead()
  }

  #prepareLater(delayMs: number, prepare: () => Promise<void>): void {
    clearTimeout(this.#prepareTimer)
    this.#prepareTimer = setTimeout(() => {
      // If a fault persists, the next execution reports it.
      this.#preparing = Promise.resolve(this.#preparing)
        .then(prepare)
        .catch(() => {})
    }, delayMs).unref()
  }

  /** No execution may be running. Idempotent. */
  async stop(): Promise<void> {
    this.#probing ??= Promise.resolve()
    await this.#probing.catch(() => {})
    await this.#tracerProbe?.catch(() => {})
    clearTimeout(this.#prepareTimer)
    await this.#preparing
    await this.#closeLauncher()
    if (this.#program !== null) closeQuietly(this.#program)
    this.#program = null
  }

  get #canStartAhead(): boolean {
    const hasInit = this.facts.method === 'standing' && this.#tools.sandbox !== null
    return hasInit && process.arch === 'x64' && this.#options.mayTrace && performance.now() >= this.#traceFromMs
  }

  /** Returns null if contracts start without a launcher. */
  #openLauncher(spec: StartSpec): Launcher | null {
    const { method } = this.facts
    const { libc, sandbox } = this.#tools
    const program = this.#program
    if (method === 'direct' || program === null || !hasCalls(libc, ...LAUNCHER_CALLS)) return null
    // A process can have only one tracer.
    const isAhead = this.#canStartAhead && this.#options.startsAhead && spec.tracing === undefined
    const interpreter = isAhead ? findInterpreterStart(spec) : null
    return new Launcher({
      ...this.#tools,
      libc,
      log: this.#options.log,
      program,
      spec,
      interpreter,
      mode: sandbox === null ? 'unconfined' : method
    })
  }

  async #closeLauncher(): Promise<void> {
    try {
      await this.#launcher?.close()
    } finally {
      this.#launcher = null
    }
  }

  #discard(reason: string): Promise<void> {
    this.#options.log.debug(`The contract's launcher is replaced: ${reason}.`)
    this.facts.replaced++
    this.facts.lastReason = reason
    return this.#closeLauncher()
  }

  async #probe(): Promise<void> {
    const { libc, sandbox, log } = this.#options
    this.#program = loadProgram(libc)
    await sandbox.probe(async () => ((await this.#choose(...sandbox.launcherMethods)) ? null : await this.#tryOut()))
    if (!sandbox.fact.active) {
      this.#tools = { ...this.#options, sandbox: null }
      await this.#choose('standing')
    }
    const { method } = this.facts
    if (method !== 'standing')
      log.info({ method }, 'The launcher process cannot stay running on this machine, so contracts start more slowly.')
    Object.assign(this.facts, { replaced: 0, lastReason: null })
  }

  /** Settles on the first method with a launcher that works. Returns false if only the direct start remains. */
  async #choose(...methods: StartMethod[]): Promise<boolean> {
    for (const method of this.#program === null ? [] : methods) {
      this.facts.method = method
      if ((await this.#tryOut()) === null) return true
    }
    this.facts.method = 'direct'
    return false
  }

  /** Starts a shell in the same way as a contract. If that fails, it returns the reason as worded for a sandbox. */
  async #tryOut(tracing?: Tracing): Promise<string | null> {
    const { dir, files } = this.#options
    const limits = { ...DEFAULT_LIMITS, execTimeoutMs: PROBE_TIMEOUT_MS }
    const spec = {
      binary: '/bin/sh',
      args: ['-c', `exit ${PROBE_EXIT}`],
      dir,
      env: {},
      limits,
      ...(tracing && { tracing })
    }
    let words: number | null = null
    try {
      words = files.openAppend()
      const contract = await this.start(spec, new Array<number>(PROBE_FDS).fill(words), () => {})
      let isLate = false
      const timer = setTimeout(() => {
        isLate = true
        contract.kill()
      }, PROBE_TIMEOUT_MS)
      const exit = await contract.whenEnded()
      clearTimeout(timer)
      await contract.clear()
      if (isLate) return `bubblewrap did not end within ${PROBE_TIMEOUT_MS / 1000} s`
      if (!(exit instanceof Error) && exit.exitCode === PROBE_EXIT) return null
      return explainFailure(Buffer.from(readWhole(words)).toString())
    } catch (error) {
      const { message } = error as Error
      const remedy = findRemedy(errorCodeOf(error))
      return `bubblewrap could not be started: ${message}${remedy === null ? '' : `: ${remedy}`}`
    } finally {
      if (words !== null) closeQuietly(words)
      await this.#closeLauncher()
    }
  }
}

/** Puts the launcher into a file in memory. Returns null if this architecture or kernel cannot have it. */
function loadProgram(libc: BoundLibc): number | null {
  if (!hasCalls(libc, ...LAUNCHER_CALLS)) return null
  try {
    const content = readNativeProgram('launcher')
    return content === null ? null : libc.createProgram('hp-launcher', content)
  } catch {
    return null
  }
}
