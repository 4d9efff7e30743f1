/**
 * Runs executions under the resident interface, where one long-lived process serves many ledgers or reads through
 * frames on a pipe (protocols/resident.md).
 *
 * An execution has four steps:
 * 1. Obtain the process: the kept one, or a new one (keeper.ts).
 * 2. Send it the frames, and read its answers up to the last `done`, within the limits (supervised.ts).
 * 3. Suspend it (supervised.ts), which then calls `write` to apply the writes that the program has asked for.
 * 4. Keep it for the next execution. After any failure it is killed instead, as its memory may differ from the state.
 */

import { Writable } from 'node:stream'
import type { ServerMemory } from '../../base/model/server-memory.ts'
import type { WrittenFile } from '../../base/system/file-writes.ts'
import { checkExit } from '../fdlist/run.ts'
import type { Exit } from '../process/start.ts'
import { adapterOf, needsCoordinatedRestart } from '../run/agreed-world.ts'
import type { RunContext, RunResult } from '../run/types.ts'
import { AnswerReader, encodeExecution, headOf, usersOfEach, WriteRoom } from './frames.ts'
import { ProcessKeeper, passWarnings } from './keeper.ts'
import { MARKS_FD, type ResidentProcess } from './process.ts'
import { asExecution, UNDO } from './supervised.ts'
import { applyWrites } from './writes.ts'

const EARLY_EXIT = 'it exited without the frame "done": a resident program needs a current library, and must not exit'

/** The rules of the party line for a resident program. */
export const RESIDENT_PARTY_LINE = { headerOf: (sender: string, size: number) => headOf('party', sender, size) }

/** Runs the executions of a resident program, in one process for as long as its memory can be trusted. */
export class ResidentInterface {
  readonly #keeper = new ProcessKeeper()
  readonly #writeRoom = new WriteRoom()

  /** Throws ContractError. */
  async run(context: RunContext): Promise<RunResult> {
    const { supervisor, spec, clock } = context
    const process = await this.#keeper.obtain(context)
    const readers = this.#createReaders(context)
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
      exit = await exchangeFrames(process, readers, context, write)
      const failure = findFailure(exit, last, context)
      if (failure !== null) return failure
      const [outputs = [], ...following] = readers.map((reader) => reader.outputs)
      const { localOutputs, sqliteVersion } = last
      return { ...exit, reason: null, outputs, localOutputs, following, written, sqliteVersion }
    } finally {
      clock?.finish()
      supervisor.settleLogs(process.logs, exit)
      if (process.isAdapter) passAdapterLog(process, context)
      if (process.isAdapter) this.#keeper.noteMemory(process)
      if (process.isAdapter) this.#keeper.noteUntried(process, context.execution)
      if (this.serverMemory !== 'none') context.tools.lostMemory.noteServing()
      this.#keeper.noteDiskRequest(process, spec)
      if (!last.isDone || supervisor.failure !== null || !shouldKeep(context)) await this.stop()
    }
  }

  get serverMemory(): ServerMemory {
    return this.#keeper.serverMemory
  }

  get untriedWrites() {
    return this.#keeper.untriedWrites
  }

  /** Kills the program, if it runs. No execution may be in progress. */
  stop(): Promise<void> {
    return this.#keeper.stop()
  }

  /** A ledger has one reader, and a batch of reads has one for each read. */
  #createReaders({ options, execution, partyLine, spec }: RunContext): AnswerReader[] {
    const isRead = options.readOnly !== undefined
    const onParty = isRead ? null : (message: Uint8Array) => partyLine.onMessage(message, message.length)
    return usersOfEach(execution).map(
      (users) => new AnswerReader(execution, spec.limits, onParty, users, this.#writeRoom)
    )
  }
}

/** Sends the execution to the process. Resolves when the readers have all answers and `write` has run, or on failure. */
function exchangeFrames(
  process: ResidentProcess,
  readers: readonly AnswerReader[],
  context: RunContext,
  write: () => Promise<void>
): Promise<Exit> {
  const { options, execution, supervisor, partyLine, spec, clock } = context
  const isRead = options.readOnly !== undefined
  // Only an adapter needs the ledger's secret, from which it derives its program's random bytes.
  const hidesSecret = execution.secret !== undefined && adapterOf(execution.program ?? options) === null
  const shown = hidesSecret ? { ...execution, secret: undefined } : execution
  clock?.follow(...process.resetMarks())
  // A batch of reads needs no marks: the caller aborts it within one budget, and then repeats each read alone.
  const budgeted = readers.length === 1 ? clock?.facts(MARKS_FD) : undefined
  const frames = encodeExecution(shown, options.publicKey, isRead, budgeted)
  return supervisor.attend(asExecution(process, readers, context, write), spec.limits, {
    onStarted: () => {
      process.resume()
      process.toContract.write(frames)
      if (!isRead) partyLine.start(() => leaveOpen(process.toContract))
      context.onStarted()
    },
    check: () => clock?.poll() ?? null,
    onEnded: () => partyLine.stopDelivery()
  })
}

/** Returns the result of a failed execution, or null if it has succeeded. */
function findFailure(exit: Exit, last: AnswerReader, { supervisor, spec, clock }: RunContext): RunResult | null {
  const reason = supervisor.failure ?? (last.isDone ? null : (checkExit(exit, spec.binary) ?? EARLY_EXIT))
  if (reason === null) return null
  // The program has ended the execution to undo a failed request. The next try gets its note, and skips that request.
  const note = reason === UNDO ? last.undoNote?.toString('base64') : undefined
  const undo = note !== undefined && clock !== null && { undo: { note, limitMs: clock.undoMs } }
  return { ...exit, reason, outputs: [], ...undo }
}

function passAdapterLog(process: ResidentProcess, context: RunContext): void {
  const { options, execution, spec } = context
  if (options.readOnly === undefined) passWarnings(process, spec, context)
  else options.onAdapterRead?.(process.logs[1].tail, execution)
}

/** A server that restarted on one node alone would get other random bytes there, so it is always kept. */
function shouldKeep({ options, execution }: RunContext): boolean {
  return options.keepsResident !== false || needsCoordinatedRestart(execution, options)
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
