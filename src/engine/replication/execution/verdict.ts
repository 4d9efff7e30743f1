/** What the ledger after a run means for that run. This is only the decision, and `Executor` carries it out. */

import type { LedgerHeader } from '../../../base/model/index.ts'
import { isConfirmed, isSame, type Run } from '../../run/run.ts'

export interface Verdict {
  /** Why the network discards the run whatever its result was, or null. */
  discarded: 'repeated' | 'void' | null
  /** True if damage to the state directory would explain the result, so that the directory must be read in full. */
  mayBeDamage: boolean
  /**
   * Why the result is not the agreed one, or null if it is. Only `outvoted` is a fault. A node that is late for the party
   * line, or times out alone, is `excused`. An adapted server that has started on this node alone is its `own-server`.
   */
  difference: 'excused' | 'own-server' | 'outvoted' | null
  /**
   * What the node does first if it cannot commit the run. A limit, a crash or an outside write may have hit it alone, so a
   * second run is worthwhile. But the other nodes no longer answer on the party line. A failure leaves nothing to commit.
   */
  remedy: 'none' | 'rerun' | 'copy'
}

export function isExcused({ party }: Run): boolean {
  return Boolean(party?.isLate || party?.hasTimedOut)
}

export function judge(run: Run, { result: agreed, retry }: LedgerHeader): Verdict {
  if (retry?.repeats) return { discarded: 'repeated', mayBeDamage: false, difference: null, remedy: 'none' }
  const mayBeDamage = !run.isSkipped && !isExcused(run) && !isSame(run.result, agreed)
  if (agreed.status === 'void') return { discarded: 'void', mayBeDamage, difference: null, remedy: 'none' }
  const difference = isConfirmed(run.result, agreed) ? null : explainDifference(run)
  if (agreed.status === 'failed') return { discarded: null, mayBeDamage, difference, remedy: 'none' }
  return { discarded: null, mayBeDamage, difference, remedy: run.party === undefined ? 'rerun' : 'copy' }
}

function explainDifference(run: Run): Verdict['difference'] {
  if (isExcused(run)) return 'excused'
  return run.hasOwnServer ? 'own-server' : 'outvoted'
}
