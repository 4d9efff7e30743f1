/**
 * Runs the contract, and repeats the run if its failure was not caused by this ledger. Such a failure must not become
 * this node's result, because the other nodes would not share it.
 */

import { pause } from '../../../base/util/pause.ts'
import { ContractError, type ContractRunner, type Execution, type ExecutionOutcome } from '../../../contract/index.ts'
import { executeUndoing } from '../../../contract/run/undo.ts'
import type { StateStore } from '../../../storage/state/index.ts'
import type { Lifecycle } from '../../lifecycle/lifecycle.ts'
import type { StateRepair } from './state-repair.ts'

interface Parts {
  runner: Pick<ContractRunner, 'execute'>
  state: Pick<StateStore, 'expectWrites' | 'scan'>
  stateRepair: Pick<StateRepair, 'rollBack'>
  lifecycle: Pick<Lifecycle, 'isDraining' | 'signal'>
}

/**
 * Runs the contract. It rolls back and runs once more, in a new process, in two cases:
 * - The signal that is stopping the node has also killed the contract, since service managers may signal all
 *   processes.
 * - A resident program may have failed through something that an earlier ledger left behind, such as a timer.
 */
export async function executeWithRetry(parts: Parts, execution: Execution): Promise<ExecutionOutcome | ContractError> {
  const { runner, state, stateRepair, lifecycle } = parts
  const rollBack = async () => !lifecycle.signal.aborted && (await stateRepair.rollBack())
  const runOnce = (each: Execution) => {
    state.expectWrites()
    return runner.execute(each)
  }
  const execute = (first: Execution) => executeUndoing(runOnce, { rollBack, scan: () => state.scan() }, first)
  try {
    const outcome = await execute(execution)
    const isSignalled = outcome.signal === 'SIGKILL' || outcome.signal === 'SIGTERM'
    // The contract's exit may be reported before the node has handled its own signal, so this yields to the event loop.
    if (isSignalled) await pause(0, lifecycle.signal)
    // A run that has sent party line messages is not repeated, because the other nodes would receive them twice.
    const isInherited = outcome.mayBeInherited === true && outcome.nplMessages === 0
    if (!isInherited && !(isSignalled && lifecycle.isDraining)) return outcome
    if (!(await rollBack())) return outcome
    return await execute({ ...execution, continues: false })
  } catch (error) {
    if (error instanceof ContractError) return error
    throw error
  }
}
