/**
 * The server for ledgers (writer.ts) runs for one of two purposes: on a node, where its results must be agreed, or in the
 * survey of `hp-p2p check` (profiling-run.ts). `Run` holds all that differs between the two.
 */
import type { FileChanges } from '../changes.ts'
import { failLedger } from '../program.ts'
import { CANNOT_UNDO, retries } from '../undo-request.ts'
import type { WebServer } from './server.ts'

export interface Run {
  /** Hears of the real time that a start or a request has taken. */
  noteDuration(kind: 'startMs' | 'requestMs', ms: number): void
  /** Ends the server once it has saved. */
  stop(server: WebServer): Promise<void>
  /** Deals with a request that has failed. @param kill ends the server */
  fail(failure: { text: string }, beganNs: bigint, kill: () => Promise<void>): Promise<void>
  /** Ends a ledger that had requests. @param finish gives the state its agreed form */
  endLedger(finish: () => Promise<void>): Promise<void>
}

export const runOnNode = (stop: Run['stop'], changes: FileChanges): Run => ({
  noteDuration: () => {},
  stop,
  // The server's memory cannot be rolled back, so all nodes execute the ledger again even if no file has changed.
  async fail(failure, beganNs, kill) {
    await kill()
    if (retries.areOffered) await retries.undo(failure)
    if (changes.findSince(beganNs) !== null) failLedger(`${failure.text}, ${CANNOT_UNDO}`)
  },
  endLedger: (finish) => finish()
})
