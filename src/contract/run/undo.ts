/**
 * Undoes a failed request within one ledger (protocols/retries.md). A resident program that cannot revert a request's
 * writes itself sends an `undo` frame, or the node finds such a request (refusals.ts). The node then rolls the
 * state back and repeats the whole execution in a new process, with the list of undone requests.
 */

import type { Hash, PublicKey } from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import type { Execution, ExecutionOutcome, UndoneRequest } from '../types.ts'

/** An execution that the network has already agreed on is not timed, so only this bounds its runs. */
const UNDONE_MAX = 4096
/** An adapter first retries a request on a new server, and then rejects it. */
const PER_REQUEST_MAX = 2
/** The http adapter may also rehearse its server's stop, and probe its timers. */
const PER_REQUEST_WITH_REHEARSAL_MAX = 4

/** The state that the runs of one execution work on. */
export interface UndoState {
  /** Restores the state from before the execution, and returns false if it cannot. */
  rollBack(): Promise<boolean>
  /** Returns the root of what the last run has left. */
  scan(): Promise<{ root: Hash }>
}

/**
 * A request that is undone here costs the others no further ledger. When the runs have taken the time of a ledger, the
 * last one counts as failed, and the network's retries take over.
 *
 * Where the node could not see who wrote, a run names several refusals. A later one may come from the write of an earlier
 * one, so they are undone together only if that leaves the same state. Otherwise half as many are tried.
 */
export async function executeUndoing(
  execute: (execution: Execution) => Promise<ExecutionOutcome>,
  state: UndoState,
  execution: Execution
): Promise<ExecutionOutcome> {
  let undone: UndoneRequest[] = []
  const wasted = new Map<PublicKey, number>()
  const mayRehearse = execution.config !== undefined && wireOf(execution.config) >= WIRE.stayingServers
  const timesMax = mayRehearse ? PER_REQUEST_WITH_REHEARSAL_MAX : PER_REQUEST_MAX
  // A state that cannot be scanned equals no other.
  const readRoot = async () => (await state.scan().catch(() => null))?.root
  let last = await execute(execution)
  /** The last run that has skipped exactly `undone`. */
  let outcome = last
  let root: Hash | undefined
  let togetherMax = Infinity
  let spentMs = 0
  // A rehearsal takes a server's start and its stop, however slow those are.
  const freeMs = mayRehearse ? last.durationMs : 0
  for (let runs = 1; ; runs++) {
    const { undo, report } = outcome
    const { user, index = 0 } = report?.suspect ?? {}
    const { durationMs, nplMessages } = last
    const end = () => withCosts({ ...outcome, durationMs, nplMessages }, wasted, spentMs)
    // The other nodes must not hear a second run on the party line.
    if (undo === undefined || user === undefined || nplMessages > 0) return end()
    const times = undone.filter((each) => each.user === user && each.index === index).length
    const hasTime = execution.isUntimed === true || spentMs + durationMs < undo.limitMs + freeMs
    if (!hasTime || times >= timesMax || runs > UNDONE_MAX) return end()
    const tried = [{ user, index, note: undo.note }, ...(undo.others ?? [])].slice(0, togetherMax)
    if (last === outcome && tried.length > 1) root = await readRoot()
    if (!(await state.rollBack())) return end()
    spentMs += durationMs
    wasted.set(user, (wasted.get(user) ?? 0) + durationMs)
    last = await execute({ ...execution, continues: false, undone: [...undone, ...tried] })
    const isValid = tried.length === 1 || (root !== undefined && root === (await readRoot()))
    togetherMax = isValid ? 2 * tried.length : Math.ceil(tried.length / 2)
    if (!isValid) continue
    undone = [...undone, ...tried]
    outcome = last
  }
}

/** Charges the time of each abandoned run to the user whose request caused it. */
function withCosts(outcome: ExecutionOutcome, wasted: Map<PublicKey, number>, spentMs: number): ExecutionOutcome {
  if (wasted.size === 0) return outcome
  const costs = new Map(outcome.costs)
  for (const [user, ms] of wasted) costs.set(user, (costs.get(user) ?? 0) + ms)
  return { ...outcome, costs, durationMs: outcome.durationMs + spentMs }
}
