/** Words the last execution for `status` and `doctor`. A run that went well here is `ok` only if no ledger has rejected it. */
import type { Agreement, ExecutionStatus } from './types.ts'

const REJECTED: Record<Exclude<Agreement, 'agreed'>, string> = {
  void: 'void: the nodes did not agree on a result',
  outvoted: 'outvoted: the network agreed on another result',
  'state-only': 'state-only: the nodes did not agree on the outputs'
}

export function describeExecution({ status, reason, agreement }: ExecutionStatus): string {
  const own = reason === null ? status : `${status} (${reason})`
  if (agreement === undefined) return status === 'ok' ? 'ok on this node' : own
  if (agreement === 'agreed') return `${own} and agreed`
  return status === 'ok' ? REJECTED[agreement] : `${own}, and ${REJECTED[agreement]}`
}
