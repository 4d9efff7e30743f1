/**
 * Detects an undone deploy: one that the network rolled back, because the program's first execution failed
 * or gave different results on the validators (a void ledger).
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { Hash } from '../../base/model/index.ts'
import { describeUndone } from '../../governance/deploy/undone-words.ts'
import { findStatus, type UndoneDeploy } from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { printable, printNote } from '../terminal/output.ts'

/**
 * How long to wait for the node's own execution, which gives the reason. It may learn of the failure from peers first.
 */
const OWN_RUN_MS = 20_000
const POLL_MS = 100

/** Returns the deploy of this program after ledger `afterSeq`, if the node in `dir` has seen it undone. */
export async function findUndone(dir: string, hash: Hash, afterSeq: number): Promise<UndoneDeploy | null> {
  for (const endMs = Date.now() + OWN_RUN_MS; ; await delay(POLL_MS)) {
    // The caller's next request reports a node that cannot be reached.
    const status = await findStatus(dir)
    const undone = status?.undoneDeploy
    if (undone?.hash !== hash || undone.seq <= afterSeq) return null
    if ((status?.lastExecution?.seq ?? 0) >= undone.seq || Date.now() > endMs) return undone
  }
}

/** Throws CliError if `findUndone` finds something, after printing the end of the program's output. */
export async function refuseUndone(dir: string, hash: Hash, afterSeq: number): Promise<void> {
  const undone = await findUndone(dir, hash, afterSeq)
  if (undone === null) return
  const [cause, ...printed] = describeUndone(undone)
  for (const line of printed) printNote(printable(line))
  const where = undone.result === 'void' ? '. `hp-p2p status` shows what differs' : ''
  throw new CliError(`${cause}: the previous program runs again, on the state as it was${where}`)
}
