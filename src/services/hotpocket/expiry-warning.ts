import type { Logger } from 'pino'
import type { ConsensusConfig } from '../../model/index.js'
import type { SubmissionStatus } from '../../users/hotpocket/types.js'

/** Returns a function that sees each input's status, and tells the operator once that quick ledgers cost users inputs. */
export function watchExpiries(log: Logger): (status: SubmissionStatus, agreed: ConsensusConfig) => void {
  let isTold = false
  return (status, { minRoundtimeMs, roundtimeMs }) => {
    if (isTold || status.status !== 'rejected' || status.reason !== 'max_ledger_expired') return
    if (minRoundtimeMs === roundtimeMs) return
    isTold = true
    log.warn(
      `A user's input has expired. HotPocket's clients give it ten ledgers, which may close here much sooner than ten round times. If users lose inputs, let the validators run \`hp-p2p config set <dir> minroundtime ${roundtimeMs}\`; answers then take one to two round times.`
    )
  }
}
