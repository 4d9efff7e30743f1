/**
 * The supervisor enforces limits on a program from its start to its exit. A resident process outlives an execution, so
 * this file presents one part of its life to the supervisor as if it were a whole program.
 */

import { toError } from '../../base/util/thrown.ts'
import type { Exit } from '../process/start.ts'
import { adapterOf } from '../run/agreed-world.ts'
import type { RunContext } from '../run/types.ts'
import type { RunningContract } from '../start/types.ts'
import { type AnswerReader, FrameFault } from './frames.ts'
import type { ResidentProcess } from './process.ts'

export const DONE: Exit = { exitCode: 0, signal: null }
/** The supervisor's failure when the program has sent an undo note. */
export const UNDO = 'a request has failed, and its writes are undone'

/**
 * To the supervisor, one execution looks like a program that exits with 0 at its last `done`.
 *
 * @param write runs once the program is suspended, and before its use of the disk is checked
 */
export function asExecution(
  process: ResidentProcess,
  readers: readonly AnswerReader[],
  { supervisor, options, execution }: RunContext,
  write: () => Promise<void>
): RunningContract {
  const ended = new Promise<Exit | Error>((resolve) => {
    process.listen(resolve, (chunk) => {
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
    })
  })
  return {
    measure: (max) => process.measure(max),
    kill: () => process.kill(),
    whenEnded: () => ended,
    clear: async () => {
      process.onData = null
      // A tracer or debugger around the program has its own use for stops.
      if (options.intercept === undefined) process.rest()
      // An adapted server may be in the middle of a late save. What it wrote after the scan would count as an outside change.
      if (options.readOnly === undefined && adapterOf(execution.program ?? options) === 'http')
        await process.awaitRest()
      // A program that is being killed may still write.
      if (process.isOver) await process.ended
      await write()
      return process.isOver
    },
    canReuseOutputs: () => false
  }
}

/** A shutdown ends when the process does, and its exit code does not matter. */
export function asShutdown(process: ResidentProcess): RunningContract {
  return {
    measure: (max) => process.measure(max),
    kill: () => process.kill(),
    whenEnded: () => process.ended.then(() => DONE),
    clear: async () => true,
    canReuseOutputs: () => false
  }
}
