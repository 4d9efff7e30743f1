/**
 * Explains how a local execution differs from the result that a ledger agreed on, as `hp-p2p replay` reports it. If the
 * agreed outputs or files are not on this node, it can only list what the local execution wrote.
 */
import { outputsRootOf } from '../../base/codec/index.ts'
import type { AgreedResult, UserOutput } from '../../base/model/index.ts'
import { rootOf } from '../state/tree/tree.ts'
import { compareResults, describeComparison, describeItem } from './compare.ts'
import { ITEMS, LocalResult, type ResultParts } from './result.ts'

const LISTED_MAX = 8

/** A ledger holds only the roots of a result. The content behind them may or may not be at hand. */
export interface AgreedContent {
  outputs: UserOutput[] | null
  state: Pick<ResultParts, 'after' | 'dir'> | null
}

/** Says how a result differs from the one that a ledger agreed on. @param side the name of `own` */
export async function describeAgainstAgreed(
  own: LocalResult,
  side: string,
  agreed: AgreedResult,
  { outputs, state }: AgreedContent
): Promise<string[]> {
  const { parts } = own
  const failure = agreed.status === 'failed' ? 'the ledger does not record why' : null
  // Where no outputs were agreed, none can differ.
  const agreedOutputs = agreed.status === 'state-only' ? parts.outputs : outputs
  const known = new LocalResult({ ...parts, ...state, failure, outputs: agreedOutputs ?? parts.outputs })
  const lines = describeComparison(await compareResults(own, known), [side, 'agreed'])
  if (failure !== null || parts.failure !== null) return lines
  if (agreedOutputs === null && outputsRootOf([...parts.outputs]) !== agreed.outputsRoot) {
    lines.push(
      `the outputs differ, and the agreed ones are not on this node; ${side} wrote ${await listChanges(own, ITEMS.output)}`
    )
  }
  if (state === null && rootOf(parts.after) !== agreed.stateRoot) {
    lines.push(
      `the state differs, and the agreed files are not on this node; ${side} changed ${await listChanges(own, ITEMS.state)}`
    )
  }
  return lines
}

/** Names the first items that an execution changed. */
export async function listChanges(result: LocalResult, prefix = ''): Promise<string> {
  const names = [...(await result.summary()).changes.keys()].filter((name) => name.startsWith(prefix))
  const listed = names.slice(0, LISTED_MAX).map(describeItem).join(', ')
  return names.length > LISTED_MAX ? `${listed} and more` : listed || 'nothing'
}
