/**
 * Undoes a failed request within one ledger (protocols/retries.md). A resident program that cannot revert a request's
 * writes itself sends an `undo` frame, or the node finds such a request (refusals.ts). The node then rolls the state back
 * and repeats the whole execution in a new process, passing the list of undone requests so that the program can treat them differently.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import type { Execution, ExecutionOutcome, UndoneRequest } from '../types.ts'

/** An execution that the network has already agreed on is not timed, so only this bounds its runs. */
const UNDONE_MAX = 4096
/** An adapter first retries a request on a new server, and then rejects it. */
const PER_REQUEST_MAX = 2
/** The http adapter may also rehearse its server's stop, and probe its timers. */
const PER_REQUEST_WITH_REHEARSAL_MAX = 4

/**
 * A request that is undone here costs the others no further ledger. When the runs have taken the time of a ledger, the
 * last one counts as failed, and the network's retries take over.
 *
 * @param rollBack restores the state from before the execution, and returns false if it cannot
 */
export async function executeUndoing(
  execute: (execution: Execution) => Promise<ExecutionOutcome>,
  rollBack: () => Promise<boolean>,
  execution: Execution
): Promise<ExecutionOutcome> {
  const undone: UndoneRequest[] = []
  const wasted = new Map<PublicKey, number>()
  const mayRehearse = execution.config !== undefined && wireOf(execution.config) >= WIRE.stayingServers
  const timesMax = mayRehearse ? PER_REQUEST_WITH_REHEARSAL_MAX : PER_REQUEST_MAX
  let spentMs = 0
  let freeMs = 0
  for (let outcome = await execute(execution), runs = 1; ; runs++) {
    const { undo, report, durationMs, nplMessages } = outcome
    const { user, index = 0 } = report?.suspect ?? {}
    // The other nodes must not hear a second run on the party line.
    if (undo === undefined || user === undefined || nplMessages > 0) return withCosts(outcome, wasted, spentMs)
    const times = undone.filter((each) => each.user === user && each.index === index).length
    // A rehearsal takes a server's start and its stop, however slow those are.
    if (mayRehearse && undone.length === 0) freeMs = durationMs
    const hasTime = execution.isUntimed === true || spentMs + durationMs < undo.limitMs + freeMs
    if (!hasTime || times >= timesMax || runs > UNDONE_MAX || !(await rollBack()))
      return withCosts(outcome, wasted, spentMs)
    spentMs += durationMs
    wasted.set(user, (wasted.get(user) ?? 0) + durationMs)
    undone.push({ user, index, note: undo.note })
    for (const other of undo.others ?? []) undone.push(other)
    outcome = await execute({ ...execution, continues: false, undone: [...undone] })
  }
}

/** Charges the time of each abandoned run to the user whose request caused it. */
function withCosts(outcome: ExecutionOutcome, wasted: Map<PublicKey, number>, spentMs: number): ExecutionOutcome {
  if (wasted.size === 0) return outcome
  const costs = new Map(outcome.costs)
  for (const [user, ms] of wasted) costs.set(user, (costs.get(user) ?? 0) + ms)
  return { ...outcome, costs, durationMs: outcome.durationMs + spentMs }
}
