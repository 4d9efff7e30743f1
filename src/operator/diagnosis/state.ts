/** The checks on whether a running node has the agreed state. */

import { join } from 'node:path'
import { describeSpan } from '../../base/util/duration.ts'
import { abbreviate, formatCount } from '../../base/util/format.ts'
import { SET_ASIDE_FOLDER } from '../../base/util/set-aside.ts'
import { contractPaths } from '../../config/index.ts'
import { FILE_SYSTEM_ADVICE, StateError, type SyncProgress } from '../../storage/state/index.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { check, raise } from './check.ts'

type StateView = Pick<NodeView, 'engine' | 'state' | 'config'>

/** True if this node's own copies cannot restore its last agreed state. The contract is not to blame for that. */
const hasLostState = ({ engine, state }: StateView): boolean => engine.status.stateRepair.isDamaged || !state.isIntact

/** True for a node that has joined and is getting its first state. Nothing is wrong with it. */
export function isFirstCopy(node: StateView): boolean {
  const { isValidator, agreedState, stateRepair } = node.engine.status
  return !isValidator && agreedState === null && stateRepair.copy?.running === true && !hasLostState(node)
}

/** Why this node lacks the agreed state and cannot copy it; null when it has the state. */
export function describeDiverged(node: StateView): string | null {
  const { diverged } = node.engine.status
  if (diverged === null) return null
  const { copyFailure, lostFile } = node.engine.status.stateRepair
  const lack = copyFailure === null ? diverged : `${diverged}; the last copy failed: ${copyFailure.message}`
  if (!hasLostState(node)) return lack
  if (node.state.newerFiles.length > 0)
    return `something else has written ${nameFiles(node.state.newerFiles)} since the last execution, and the node's own copy of the state is not the agreed one either; ${lack}`
  const what = lostFile === null ? 'the state' : `${JSON.stringify(lostFile)} of the state`
  return `${what} is damaged on the disk of ${node.config.dir}, and this node has no intact copy: check that disk for faults; ${lack}`
}

const FILES_NAMED = 10

function nameFiles(files: readonly string[]): string {
  const named = files.slice(0, FILES_NAMED).map((file) => JSON.stringify(file))
  return (
    named.join(', ') + (files.length > FILES_NAMED ? ` and ${formatCount(files.length - FILES_NAMED, 'other')}` : '')
  )
}

/** This loses no write, so it comes before the advice to go back to a backup. */
const PUT_BACK = 'stop the node, put the old files back into state/, and start it again'
const MOVE_AWAY =
  'stop the node, move the added files out of state/, put back any that were changed, and start it again'
const RESTORE = '`hp-p2p restore` a backup into a new directory, and keep this one, which has the later ledgers'

/** Returns the remedy for a state that differs from the agreed state. */
function adviceOnState(node: NodeView): string {
  const { agreed } = node.chain
  const { copyFailure } = node.engine.status.stateRepair
  if (copyFailure instanceof StateError && copyFailure.code === 'not-kept') {
    // A file system that has passed its trials is the less likely cause.
    const stopWriter = 'stop the program that writes to that file in state/, and the node goes on by itself'
    return node.state.shortcomings === null ? `${stopWriter}. If none does, ${FILE_SYSTEM_ADVICE}` : FILE_SYSTEM_ADVICE
  }
  const isOnly = agreed.unl.length === 1 && agreed.unl[0] === node.publicKey
  const alone = 'this node is the only validator, so probably no peer has the agreed state'
  if (hasLostState(node)) {
    const when = isOnly ? `${alone}:` : 'the node copies it from peers; if none has it,'
    const remedy = node.state.newerFiles.length > 0 ? MOVE_AWAY : PUT_BACK
    return `${when} ${remedy}, which loses nothing. Only if no copy has their latest content, ${RESTORE}`
  }
  if (!isOnly) return 'the node copies it from peers; if this keeps happening, the contract is not deterministic'
  const own =
    agreed.program === undefined
      ? 'if the program in bin/ was replaced, put the earlier one back and start the node again; else '
      : ''
  return `${alone}: ${own}${RESTORE}`
}

export function examineState(node: NodeView): DoctorCheck {
  const { state } = node
  const { copy } = node.engine.status.stateRepair
  const diverged = describeDiverged(node)
  if (diverged !== null && !isFirstCopy(node))
    return raise(
      'diverged',
      copy?.running ? `${diverged}; ${describeCopy(copy.progress)}` : diverged,
      adviceOnState(node)
    )
  if (copy?.running) return raise('state-copying', describeCopy(copy.progress))
  if (!state.isIntact) {
    return raise('state-damaged', "the node's copy of the last agreed state is damaged")
  }
  const root = `root ${abbreviate(state.committedRoot)}`
  const { lastPass } = node.engine.status.stateRepair
  if (lastPass === null) return check('state', 'note', `${root}; its files have not been checked since startup`)
  const ago = `${describeSpan(Date.now() - lastPass.endMs)} ago`
  if (lastPass.isWhole) return check('state', 'ok', `${root}; its files were checked ${ago}`)
  const advice = 'the log names the file: check the disk for faults'
  return raise('state-damaged', `${root}; a file could not be read when they were checked ${ago}`, advice)
}

export function examineDisturbance({ engine, state }: StateView): DoctorCheck[] {
  if (!engine.status.stateRepair.isDisturbed) return []
  const cause = 'the node executes only after a pause in the changes to state/, and none comes'
  return [raise('state-keeps-changing', state.outsideChange === null ? cause : `${cause}: ${state.outsideChange.what}`)]
}

export function examineOutsideChange(node: NodeView): DoctorCheck[] {
  const { state, config, chain } = node
  if (state.outsideChange === null) return []
  const { what, atMs, keptIn } = state.outsideChange
  const parts = [`something other than the contract has changed state/, as of ${new Date(atMs).toISOString()}: ${what}`]
  const folders = keptIn.map((name) => join(contractPaths(config.dir).hist, SET_ASIDE_FOLDER, name))
  if (folders.length > 0)
    parts.push(`those files are kept in ${folders.join(' and ')}, until many later ones displace them`)
  if (hasLostState(node)) {
    parts.push('the node cannot undo that, because its own copy is damaged too')
    return [raise('state-changed', parts.join('; '), `if no peer has the state, ${PUT_BACK}`)]
  }
  parts.push('the node has undone that')
  if (chain.agreed.unl.length === 1)
    parts.push('but on the only validator a further change counts if it came during an execution, so check your data')
  return [raise('state-changed', parts.join('; '))]
}

function describeCopy({ phase, totalBytes, doneBytes }: SyncProgress): string {
  const share = totalBytes === 0 ? 0 : Math.min(100, (100 * doneBytes) / totalBytes)
  return `copying the state from peers: ${phase}, ${share.toFixed(0)} % of ${totalBytes} bytes`
}
