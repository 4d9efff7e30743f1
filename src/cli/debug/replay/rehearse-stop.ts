/** Stops the adapted server of a replay, for a node that asks whether its own holds writes back (server-rehearsals.ts). */
import { listLateHabits } from '../../../adapters/index.ts'
import { contractPaths } from '../../../config/index.ts'
import type { Execution } from '../../../contract/index.ts'
import type { ScratchNode } from '../scratch-node.ts'

/**
 * Returns true if the stop has taught the adapter what the network does not know, and undefined if it has failed.
 *
 * @param last the execution that the copy has just confirmed, with the kind of restart to rehearse
 */
export async function rehearseStop(
  node: ScratchNode,
  last: Execution,
  signal: AbortSignal
): Promise<boolean | undefined> {
  const { seq, timeMs, lcl, secret, unl, config, renews } = last
  const restart = { seq: seq + 1, timeMs: timeMs + 1, lcl, secret, unl, config, users: [], renews }
  const { status } = await node.execute(restart, signal)
  if (status !== 'ok') return undefined
  const known = listLateHabits(contractPaths(node.config.dir).state)
  return listLateHabits(node.state.stateDir).some((habit) => !known.includes(habit))
}
