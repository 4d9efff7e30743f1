/**
 * Runs executions under the resident interface, where one long-lived process serves many ledgers or reads through
 * frames on a pipe (protocols/resident.md).
 *
 * The program's memory is only a cache of the state. The process is therefore reused only if the caller vouches that
 * its last execution was agreed (`continues`), and the program, its limits and its sandbox are unchanged. Otherwise,
 * and after every failure, it is restarted.
 */

import { Writable } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { ASKS_FOR_DISK } from '../../base/model/close-watch.js'
import type { WrittenFile } from '../../base/system/file-writes.js'
import { setActiveTimeout } from '../../base/util/active-clock.js'
import { toError } from '../../base/util/thrown.js'
import { checkExit, specOf } from '../fdlist/run.js'
import type { Exit } from '../process/start.js'
import { adapterOf, needsCoordinatedRestart } from '../run/agreed-world.js'
import { emptyRoom, fitsMemory, withCloseWatch } from '../run/read-room.js'
import type { RunContext, RunResult } from '../run/types.js'
import type { RunningContract, StartSpec } from '../start/types.js'
import type { ReadRoom } from '../types.js'
import { AnswerReader, encodeExecution, FrameFault, headOf, usersOfEach, WriteRoom } from './frames.js'
import { lifetimeOf, periodOf } from './lifetime.js'
import { MARKS_FD, ResidentProcess } from './process.js'
import { applyWrites } from './writes.js'

const DONE: Exit = { exitCode: 0, signal: null }
const UNDO = 'a request has failed, and its writes are undone'
/** An adapter gets this long to shut its server down gracefully. */
const FAREWELL_MS = 6000
const EARLY_EXIT = 'it exited without the frame "done": a resident program needs a current library, and must not exit'

/** The rules of the party line for a resident program. */
export const RESIDENT_PARTY_LINE = { headerOf: (sender: string, size: number) => headOf('party', sender, size) }

/** Runs the executions of a resident program, in one process for as long as its memory can be trusted. */
export class ResidentInterface {
  #kept: {
    process: ResidentProcess
    spec: StartSpec
    period: number
    room: ReadRoom | undefined
    hasCopyInMemory: boolean
  } | null = null
  /** The program whose adapter has asked to keep its copy of the state on the disk. */
  #onDisk: Pick<StartSpec, 'programHash'> | null = null
  readonly #writeRoom = new WriteRoom()

  /** Throws ContractError. */
  async run(context: RunContext): Promise<RunResult> {
    const { options, execution, supervisor, partyLine, spec, clock } = context
    const process = await this.#obtain(context)
    const isRead = options.readOnly !== undefined
    const onParty = isRead ? null : (message: Uint8Array) => partyLine.onMessage(message, message.length)
    const hidesSecret = execution.secret !== undefined && adapterOf(execution.program ?? options) === null
    const shown = hidesSecret ? { ...execution, secret: undefined } : execution
    const readers = usersOfEach(execution).map(
      (users) => new AnswerReader(execution, spec.limits, onParty, users, this.#writeRoom)
    )
    const last = readers.at(-1) as AnswerReader
    let written: WrittenFile[] = []
    const write = async (): Promise<void> => {
      if (!last.isDone || supervisor.failure !== null) return
      const result = await applyWrites(last.writes, spec.dir, spec.limits.fileBytes)
      if (typeof result === 'string') supervisor.kill(result)
      else written = result
    }
    let exit: Exit | undefined
    try {
      clock?.follow(...process.resetMarks())
      // A batch of reads needs no marks: the caller aborts it within one budget, and then repeats each read alone.
      const budgeted = readers.length === 1 ? clock?.facts(MARKS_FD) : undefined
      const frames = encodeExecution(shown, options.publicKey, isRead, budgeted)
      exit = await supervisor.attend(asExecution(process, readers, context, write), spec.limits, {
        onStarted: () => {
          process.resume()
          process.toContract.write(frames)
          if (!isRead) partyLine.start(() => leaveOpen(process.toContract))
          context.onStarted()
        },
        check: () => clock?.poll() ?? null,
        onEnded: () => partyLine.stopDelivery()
      })
      const reason = supervisor.failure ?? (last.isDone ? null : (checkExit(exit, spec.binary) ?? EARLY_EXIT))
      const note = reason === UNDO ? last.undoNote?.toString('base64') : undefined
      const undo = note !== undefined && clock !== null && { undo: { note, limitMs: clock.undoMs } }
      if (reason !== null) return { ...exit, reason, outputs: [], ...undo }
      const [outputs = [], ...following] = readers.map((reader) => reader.outputs)
      return { ...exit, reason, outputs, following, written, sqliteVersion: last.sqliteVersion }
    } finally {
      clock?.finish()
      supervisor.settleLogs(process.logs, exit)
      if (!isRead && process.isAdapter) passWarnings(process, spec, context)
      if (isRead && process.isAdapter) options.onAdapterRead?.(process.logs[1].tail, execution)
      if (this.#kept?.hasCopyInMemory && process.logs[1].tail.includes(ASKS_FOR_DISK)) this.#onDisk = spec
      // A server that restarted on one node alone would get other random bytes there, so it is always kept.
      const isKept = options.keepsResident !== false || needsCoordinatedRestart(execution, options)
      if (!last.isDone || supervisor.failure !== null || !isKept) await this.stop()
    }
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

  async #obtain(context: RunContext): Promise<ResidentProcess> {
    const { execution, spec, tools, clock } = context
    const period = periodOf(
      execution.timeMs,
      lifetimeOf(execution.config, adapterOf(execution.program ?? context.options))
    )
    const kept = this.#kept
    const needsDisk = this.#onDisk !== null && this.#onDisk.programHash === spec.programHash
    const isOutgrown = kept?.hasCopyInMemory && (needsDisk || !fitsMemory(spec, kept.room))
    const isSame = kept?.period === period && !execution.renews && !isOutgrown && isDeepStrictEqual(spec, kept.spec)
    // A program that began before requests had budgets lacks the descriptor for marks.
    const needsMarks = clock !== null
    if (kept !== null && kept.process.hasMarks !== needsMarks) await this.stop()
    if (execution.continues && isSame && kept.process.isUsable()) {
      kept.process.logs[0].continueIn(tools.stdout.open())
      kept.process.logs[1].continueIn(tools.stderr.open())
      if (context.options.intercept !== undefined) kept.process.resetCpuTime()
      return kept.process
    }
    if (kept?.process.isUsable() && kept.process.hasMarks && execution.continues)
      await bidFarewell(kept.process, kept.spec, context)
    await this.stop()
    const started = withCloseWatch(specOf(context), context.options.readOnly?.room)
    if (needsDisk && started.view?.stateCopy) started.view.stateCopy.isInMemory = false
    const process = await ResidentProcess.start(context, started)
    process.isAdapter = adapterOf(execution.program ?? context.options) !== null
    const hasCopyInMemory = started.view?.stateCopy?.isInMemory === true
    this.#kept = { process, spec, period, room: context.options.readOnly?.room, hasCopyInMemory }
    return process
  }
}

/**
 * Closes an adapter's input, so that it shuts its server down gracefully. What the server saves then belongs to the
 * coming execution.
 */
async function bidFarewell(process: ResidentProcess, started: StartSpec, context: RunContext): Promise<void> {
  const { options, execution, supervisor, spec, tools } = context
  if (options.readOnly !== undefined || options.intercept !== undefined || !process.isAdapter) return
  process.logs[0].continueIn(tools.stdout.open())
  process.logs[1].continueIn(tools.stderr.open())
  const cancelTimeout = setActiveTimeout(() => process.kill(), FAREWELL_MS)
  const ending: RunningContract = {
    measure: (max) => process.measure(max),
    kill: () => process.kill(),
    whenEnded: () => process.ended.then(() => DONE),
    clear: async () => true,
    canReuseOutputs: () => false
  }
  const onStarted = (): void => {
    process.resume()
    // The server's clock must not pass the time at which the next one may start.
    const time = String(execution.timeMs)
    process.toContract.write(headOf('farewell', '-', time.length) + time, () => process.toContract.destroy())
  }
  await supervisor.attend(ending, spec.limits, { onStarted }).finally(cancelTimeout)
  supervisor.settleLogs(process.logs, DONE)
  passWarnings(process, started, context)
}

function passWarnings({ logs }: ResidentProcess, { programHash }: StartSpec, { tools, execution }: RunContext): void {
  tools.adapterWarnings.pass(logs[1].tail, logs[0].tail, execution.seq)
  tools.lateWriteWarning.take(logs[1].tail, execution.seq, programHash)
}

/**
 * To the supervisor, one execution looks like a program that exits with 0 at its last `done`.
 *
 * @param write runs once the program is suspended, and before its use of the disk is checked
 */
function asExecution(
  process: ResidentProcess,
  readers: readonly AnswerReader[],
  { supervisor, options }: RunContext,
  write: () => Promise<void>
): RunningContract {
  const ended = new Promise<Exit | Error>((resolve) => {
    process.onEnded = resolve
    process.onData = (chunk) => {
      try {
        let rest = chunk
        for (const reader of readers) {
          if (!reader.isDone) rest = rest.subarray(rest.length - reader.take(rest))
          if (reader.undoNote !== null) throw new FrameFault(UNDO)
          if (!reader.isDone) return
        }
        if (rest.length > 0) process.kill()
        // Closing its input lets the program exit. The user's shell or debugger keeps running until the user quits it.
        if (process.isDebugger) process.toContract.destroy()
        else resolve(DONE)
      } catch (error) {
        process.onData = null
        if (error instanceof FrameFault) return supervisor.kill(error.message)
        // This fault is the node's, and must not become a result. Thrown in a socket's callback, it would only be logged.
        process.kill()
        resolve(toError(error))
      }
    }
  })
  return {
    measure: (max) => process.measure(max),
    kill: () => process.kill(),
    whenEnded: () => ended,
    clear: async () => {
      process.onData = null
      // A tracer or debugger around the program has its own use for stops.
      if (options.intercept === undefined) process.rest()
      // A program that is being killed may still write.
      if (process.isOver) await process.ended
      await write()
      return process.isOver
    },
    canReuseOutputs: () => false
  }
}

/**
 * Wraps the channel in a stream that can be ended without closing it, since the party line ends its stream after each
 * execution.
 */
function leaveOpen(channel: Writable): Writable {
  return new Writable({
    write: (chunk, _, done) => {
      channel.write(chunk)
      done()
    }
  })
}
