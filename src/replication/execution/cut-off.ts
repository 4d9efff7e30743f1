import { ContractError, type ContractRunner, type Execution, type ExecutionOutcome } from '../../contract/index.js'
import { executeUndoing } from '../../contract/run/undo.js'
import type { Lifecycle } from '../lifecycle.js'
import { pause } from '../pause.js'
import type { StateRepair } from './state-repair.js'

interface Parts {
  runner: Pick<ContractRunner, 'execute'>
  stateRepair: Pick<StateRepair, 'rollBack'>
  lifecycle: Pick<Lifecycle, 'isDraining' | 'signal'>
}

/**
 * Runs the contract, and once more if the signal that stops the node has ended it too. Service managers may signal all
 * processes at once, and that says nothing about the contract. It also runs once more, in a new process, if a timer of an
 * earlier ledger may have ended it.
 */
export async function executeUncut(parts: Parts, execution: Execution): Promise<ExecutionOutcome | ContractError> {
  const { runner, stateRepair, lifecycle } = parts
  const rollBack = async () => !lifecycle.signal.aborted && (await stateRepair.rollBack())
  const execute = (first: Execution) => executeUndoing((each) => runner.execute(each), rollBack, first)
  try {
    const outcome = await execute(execution)
    const isSignalled = outcome.signal === 'SIGKILL' || outcome.signal === 'SIGTERM'
    // The node may hear of the contract's end before it handles its own signal.
    if (isSignalled) await pause(0, lifecycle.signal)
    // The other nodes must not hear a second run on the party line.
    const isInherited = outcome.mayBeInherited === true && outcome.nplMessages === 0
    if (!isInherited && !(isSignalled && lifecycle.isDraining)) return outcome
    if (!(await rollBack())) return outcome
    return await execute({ ...execution, continues: false })
  } catch (error) {
    if (error instanceof ContractError) return error
    throw error
  }
}
