/**
 * Keeps the process of a resident program between executions, and decides when to replace it.
 *
 * The program's memory is only a cache of the state. Invariant: a process runs again, even just to shut down, only if
 * the caller vouches that its last execution was agreed (`continues`).
 */

import { isDeepStrictEqual } from 'node:util'
import { ASKS_FOR_DISK } from '../../base/model/close-watch.ts'
import { findServerMemory, findUntried, type ServerMemory, type UntriedWrites } from '../../base/model/server-memory.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { setActiveTimeout } from '../../base/util/active-clock.ts'
import { specOf } from '../fdlist/run.ts'
import { adapterOf } from '../run/agreed-world.ts'
import { emptyRoom, fitsMemory, hasRoom, withCloseWatch } from '../run/read-room.ts'
import type { RunContext } from '../run/types.ts'
import type { StartSpec } from '../start/types.ts'
import type { ReadRoom } from '../types.ts'
import { headOf } from './frames.ts'
import { lifetimeOf, periodOf } from './lifetime.ts'
import { ResidentProcess } from './process.ts'
import { asShutdown, DONE } from './supervised.ts'

/**
 * Where servers do not stay, an adapter is killed after this time for its shutdown. Otherwise the limits of an execution
 * apply, which discard a half-written state.
 */
const SHUTDOWN_MS = 6000
const SAVE_DISCARDED =
  'the execution in which it had saved was discarded. The writes that it had saved only then are lost'
const RAN_EARLY = "the server's timers have run early without saving, so what they wrote is discarded"

/** A process, and what it was started with. */
interface Kept {
  process: ResidentProcess
  spec: StartSpec
  /** A process serves one period of ledger time (lifetime.ts). */
  period: number
  room: ReadRoom | undefined
  hasCopyInMemory: boolean
}

/**
 * The state of the kept process when the next execution comes:
 * - current: it serves that execution.
 * - outdated: its memory is right, but a restart is due, or the program, its limits or its sandbox have changed. Where
 *   requests have budgets, an adapter may shut down gracefully before it is replaced.
 * - invalid: it cannot run again, or its memory may differ from the state. It is killed and replaced.
 */
type KeptState = 'current' | 'outdated' | 'invalid'

export class ProcessKeeper {
  /** What the adapter has named for a rehearsal since its server's start, and the last ledger in which it did. */
  #untried: (UntriedWrites & { seq: number }) | null = null
  #kept: Kept | null = null
  /** What the last adapter has said of its server. It outlasts a kill, until the next start has reported the loss. */
  #memory: ServerMemory = 'none'
  /** True if the last execution began with a shutdown that had writes to save. They are lost unless it is agreed. */
  #hasSavedLast = false
  /** The program whose adapter has asked to keep its copy of the state on the disk. */
  #onDisk: Pick<StartSpec, 'programHash'> | null = null

  /** Returns the kept process if it may serve this execution, and otherwise a new one. */
  async obtain(context: RunContext): Promise<ResidentProcess> {
    const kept = this.#kept
    const state = kept && this.#stateOf(kept, context)
    let cause = this.#memory === 'none' ? null : describeRestart(kept, context)
    if (this.#hasSavedLast && !context.execution.continues) cause = SAVE_DISCARDED
    this.#hasSavedLast = false
    if (kept !== null) {
      const { process } = kept
      if (state === 'current') {
        continueLogs(process, context)
        if (context.options.intercept !== undefined) process.resetCpuTime()
        return process
      }
      if (state === 'outdated' && process.hasMarks) {
        const wasUnsaved = this.#memory === 'unsaved'
        await shutDownAdapter(process, kept.spec, context)
        this.noteMemory(process)
        this.#hasSavedLast = wasUnsaved && this.#memory !== 'unsaved'
      }
    }
    if (cause !== null) context.tools.lostMemory.note(cause, context.execution.seq)
    this.#memory = 'none'
    this.#untried = null
    await this.stop()
    return await this.#start(context)
  }

  get serverMemory(): ServerMemory {
    return this.#kept === null ? 'none' : this.#memory
  }

  noteMemory({ logs }: ResidentProcess): void {
    const told = findServerMemory(logs[1].tail) ?? this.#memory
    // The server prints there too, and may quote a user. That must not cost it the chance to save.
    this.#memory = told === 'none' && this.#memory !== 'none' ? 'saved' : told
  }

  get untriedWrites(): (UntriedWrites & { seq: number }) | null {
    return this.#kept === null ? null : this.#untried
  }

  noteUntried({ logs }: ResidentProcess, { seq, lcl }: RunContext['execution']): void {
    const found = findUntried(logs[1].tail, lcl)
    if (found === null) return
    const earlier = this.#untried?.start === found.start ? this.#untried : found
    const keys = [...new Set([...earlier.keys, ...found.keys])]
    this.#untried = { start: found.start, keys, seq }
  }

  /** An adapter asks on stderr to have its copy of the state on the disk. The next process gets that. */
  noteDiskRequest({ logs }: ResidentProcess, spec: StartSpec): void {
    if (this.#kept?.hasCopyInMemory && logs[1].tail.includes(ASKS_FOR_DISK)) this.#onDisk = spec
  }

  /** Kills the program, if it runs. No execution may be in progress. */
  async stop(): Promise<void> {
    if (this.#kept === null) return
    const { process, room } = this.#kept
    this.#kept = null
    process.kill()
    await process.ended
    process.close()
    if (room !== undefined) await emptyRoom(room)
  }

  #stateOf(kept: Kept, context: RunContext): KeptState {
    const { execution, spec, clock } = context
    // A program that began before requests had budgets lacks the descriptor for marks.
    const needsMarks = clock !== null
    if (!execution.continues || kept.process.hasMarks !== needsMarks || !kept.process.isUsable()) return 'invalid'
    const isRestartDue = execution.renews || kept.period !== periodFor(context)
    const isOutgrown = kept.hasCopyInMemory && (this.#needsDisk(spec) || !fitsMemory(spec, kept.room))
    return isRestartDue || isOutgrown || kept.process.isLarge || !isDeepStrictEqual(spec, kept.spec)
      ? 'outdated'
      : 'current'
  }

  #needsDisk({ programHash }: StartSpec): boolean {
    return this.#onDisk !== null && this.#onDisk.programHash === programHash
  }

  async #start(context: RunContext): Promise<ResidentProcess> {
    const { execution, options, spec } = context
    const period = periodFor(context)
    const room = options.readOnly?.room
    const started = withCloseWatch(specOf(context), hasRoom(execution, options) ? room : undefined)
    const copy = started.view?.stateCopy
    if (copy && this.#needsDisk(spec)) copy.isInMemory = false
    const process = await ResidentProcess.start(context, started)
    const adapter = adapterOf(execution.program ?? options)
    process.isAdapter = adapter !== null
    process.isServer = adapter === 'http' && options.readOnly === undefined
    this.#kept = { process, spec, period, room, hasCopyInMemory: copy?.isInMemory === true }
    return process
  }
}

function periodFor({ execution, options }: RunContext): number {
  return periodOf(execution.timeMs, lifetimeOf(execution.config, adapterOf(execution.program ?? options)))
}

function describeRestart(kept: Kept | null, context: RunContext): string {
  const { execution, spec } = context
  if (execution.undone?.length) return 'a request had to be undone: `hp-p2p logs` has its error'
  if (kept !== null && kept.spec.programHash !== spec.programHash) return 'its program has changed'
  if (kept === null || !execution.continues)
    return 'an execution has failed, or its result was not agreed, as after the return of this node'
  if (kept.process.isLarge) return 'it holds three quarters of `contractmemory` or `sandboxtmpbytes`'
  if (kept.process.endCause !== null) return kept.process.endCause
  if (execution.renews)
    return 'a node has stopped, started, made a backup, approved a deploy, got another result or suspected unsaved writes'
  if (kept.period !== periodFor(context)) return 'all nodes restart it at midnight UTC'
  return kept.process.isOver ? 'its adapter has ended' : 'its limits have changed'
}

function continueLogs(process: ResidentProcess, { tools }: RunContext): void {
  process.logs[0].continueIn(tools.stdout.open())
  process.logs[1].continueIn(tools.stderr.open())
}

/**
 * Closes an adapter's input, so that it shuts its server down gracefully. What the server saves then belongs to the
 * coming execution.
 */
async function shutDownAdapter(process: ResidentProcess, started: StartSpec, context: RunContext): Promise<void> {
  const { options, execution, supervisor, spec } = context
  if (options.readOnly !== undefined || options.intercept !== undefined || !process.isAdapter) return
  continueLogs(process, context)
  const serversStay = execution.config !== undefined && wireOf(execution.config) >= WIRE.stayingServers
  const runsTimers = serversStay && execution.renews === 'timers'
  const cancelTimeout = serversStay ? undefined : setActiveTimeout(() => process.kill(), SHUTDOWN_MS)
  const onStarted = (): void => {
    process.resume()
    // The server's clock must not pass the time at which the next one may start.
    const time = String(execution.timeMs)
    process.toContract.write(headOf('farewell', runsTimers ? 'timers' : '-', time.length) + time, () =>
      process.toContract.destroy()
    )
  }
  await supervisor.attend(asShutdown(process), spec.limits, { onStarted }).finally(cancelTimeout)
  const exit = await process.ended
  if (runsTimers && (exit instanceof Error || exit.exitCode !== 0)) supervisor.kill(RAN_EARLY)
  supervisor.settleLogs(process.logs, DONE)
  passWarnings(process, started, context)
}

export function passWarnings(
  { logs }: ResidentProcess,
  { programHash }: StartSpec,
  { tools, execution }: RunContext
): void {
  tools.adapterWarnings.pass(logs[1].tail, logs[0].tail, execution.seq)
  tools.lateWriteWarning.take(logs[1].tail, execution.seq, programHash)
  tools.lostMemory.take(logs[1].tail, execution.seq)
}
