/**
 * Crash recovery for the executor: it matches the state on disk to the stored ledgers, and finds where execution
 * continues. `Executor.start` tries three steps in order:
 * - `findUncommittedRun`: the last execution finished and was recorded, but not committed. It is resumed, not
 *   repeated.
 * - `commitIfAgreed`: a ledger has agreed on the preserved state, but a power cut undid its commit. It is committed
 *   again.
 * - `findFirstToExecute`: execution continues at the newest ledger that builds on the committed state, or a little
 *   earlier if outputs are missing.
 *
 * If no ledger matches, the executor copies the state from peers. The preserved state is the durable, not yet committed
 * result of an execution (`StateStore.preserve`).
 */

import { configHashOf, EMPTY_OUTPUTS_ROOT } from '../../../base/codec/index.ts'
import type { ExecutionResult, Hash } from '../../../base/model/index.ts'
import { type LedgerStore, orNull, readToExecute } from '../../../storage/ledger/index.ts'
import { isStateError, type StateStore } from '../../../storage/state/index.ts'
import { isSame, mayCommit, type Run } from '../../run/run.ts'

type Ledgers = Pick<LedgerStore, 'tip' | 'first' | 'header' | 'getOutputs'>
type State = Pick<StateStore, 'committedRoot' | 'recover'>

/** The committed state is looked for among the roots of this many ledgers. */
const ROOTS_TRIED = 10_000
/** At most this many ledgers are replayed for their outputs alone. Peers supply older outputs. */
const REPLAYED_MAX = 128

/**
 * The recorded execution that waits to be committed; null without one. Its files are put back if a power cut lost them.
 *
 * That execution must not be repeated. This node may have proposed its result, and a second run may differ from it.
 * After a power cut of all nodes, nobody would have the agreed state.
 */
export async function findUncommittedRun(
  ledgers: LedgerStore,
  state: Pick<StateStore, 'committedRoot' | 'isIntact' | 'examine' | 'preserve' | 'noteLostCommits'>
): Promise<Run | null> {
  const tip = ledgers.tip().seq
  for (const seq of [tip, tip - 1]) {
    const ledger = await orNull(readToExecute(ledgers, seq))
    if (ledger === null) continue
    const { result } = await ledgers.executions.get(seq, ledger.hash)
    if (result?.status !== 'ok') continue
    const { stateRoot, configHash: inForce } = ledger.header.result
    const configHash = result.config === undefined ? inForce : configHashOf(result.config)
    // A damaged snapshot is no obstacle: the state directory may be the only copy that a lone validator has.
    const hasOtherBase = state.isIntact && stateRoot !== state.committedRoot
    if (hasOtherBase && !(await isAheadOfCommits(ledgers, seq, result.stateRoot, state.committedRoot))) return null
    const run = { ledger, result: { ...result, configHash }, reason: null, isSkipped: false }
    const outputs = await ledgers.executions.outputs(seq, result.outputsRoot)
    if (outputs === null && !(await needsNoOutputs(ledgers, seq, run.result))) return null
    if ((await examine(state, result.stateRoot)) !== result.stateRoot) return null
    if (hasOtherBase) await state.noteLostCommits(stateRoot)
    // The state's journal lacks this state after damage, or if an earlier release executed the ledger.
    await state.preserve()
    return outputs === null ? { ...run, outputs: [], lacksOutputs: true } : { ...run, outputs }
  }
  return null
}

/**
 * Decides whether to keep a recorded execution that did not start from the committed state. If the state's journal is
 * damaged, the committed root is an older one, and going back to it would destroy the newer result in the state
 * directory.
 */
async function isAheadOfCommits(ledgers: LedgerStore, seq: number, result: Hash, committed: Hash): Promise<boolean> {
  if (result === committed) return false
  return seq === ledgers.tip().seq || (await orNull(ledgers.header(seq + 1)))?.result.stateRoot === result
}

async function examine(state: Pick<StateStore, 'examine'>, result: Hash): Promise<Hash | null> {
  try {
    return await state.examine(result)
  } catch (error) {
    if (isStateError(error, 'snapshot-damaged')) return null
    throw error
  }
}

/** Commits the preserved state if a ledger has agreed on it. A commit is not synced, so a power cut can undo the last one. */
export async function commitIfAgreed(ledgers: LedgerStore, state: State & Pick<StateStore, 'preservedRoot'>) {
  const tip = ledgers.tip().seq
  for (let seq = tip; seq > Math.max(0, tip - ROOTS_TRIED) && state.preservedRoot !== undefined; seq--) {
    const header = await orNull(ledgers.header(seq))
    const root = header?.result.stateRoot
    if (header === null || root === state.committedRoot) return
    if (root !== state.preservedRoot) continue
    // Without its record the execution has left no outputs, and was never proposed. It is repeated.
    const { result } = await ledgers.executions.get(seq - 1, header.prevHash)
    if (result?.stateRoot === root) await recover(state, root)
  }
}

/** True if the next ledger keeps the state of this result without its outputs, which the store has therefore deleted. */
async function needsNoOutputs(ledgers: LedgerStore, seq: number, result: ExecutionResult): Promise<boolean> {
  const agreed = (await orNull(ledgers.header(seq + 1)))?.result
  return agreed !== undefined && !isSame(result, agreed) && mayCommit(result, agreed, ledgers.getGenesis()?.config)
}

/**
 * Restores the committed state, and finds the ledger that builds on it. The state directory counts only where the
 * committed state is damaged.
 *
 * @returns the first ledger to execute, or 0 for the genesis; null when no kept ledger agrees on the state
 */
export async function findFirstToExecute(ledgers: Ledgers, state: State): Promise<number | null> {
  const tip = ledgers.tip().seq
  for (let seq = tip; seq > Math.max(-1, tip - ROOTS_TRIED); seq--) {
    // A replay could not get past a damaged ledger.
    const root = (await orNull(ledgers.header(seq)))?.result.stateRoot
    if (root === undefined) break
    if (root !== state.committedRoot || !(await recover(state, root))) continue
    if (seq === 0) return 0
    // The store has only the header of the ledger before its first.
    return Math.max(ledgers.first(), await findUnrecorded(ledgers, seq, root))
  }
  const newest = (await ledgers.header(tip))?.result.stateRoot
  return newest !== undefined && (await recover(state, newest)) ? tip : null
}

/** Ledgers before `seq` may have left the state at `root`. @returns the first of them whose outputs are not recorded */
async function findUnrecorded(ledgers: Ledgers, seq: number, root: Hash): Promise<number> {
  let first = seq
  for (let next = seq; next > Math.max(1, seq - REPLAYED_MAX); next--) {
    const agreed = await orNull(ledgers.header(next))
    const before = await orNull(ledgers.header(next - 1))
    if (agreed === null || before === null || before.result.stateRoot !== root) break
    const { status, outputsRoot } = agreed.result
    if (status !== 'ok' || outputsRoot === EMPTY_OUTPUTS_ROOT) continue
    if ((await orNull(ledgers.getOutputs(next - 1))) !== null) break
    first = next - 1
  }
  return first
}

/** @returns false when neither the state directory nor the snapshot holds `root` */
async function recover(state: State, root: Hash): Promise<boolean> {
  try {
    return (await state.recover(root)) !== 'unknown'
  } catch (error) {
    if (!isStateError(error, 'snapshot-damaged')) throw error
    return (await state.recover(root, { reread: true })) !== 'unknown'
  }
}
