import type { Logger } from 'pino'
import type { ConsensusConfig } from '../../../base/model/index.ts'
import type { SubmissionStatus } from '../types.ts'

/**
 * HotPocket's clients let an input expire after ten ledgers, and ledgers can close much faster here than in HotPocket.
 * The returned function is called with each input's status. At the first expiry, it logs how to slow the ledgers down.
 */
export function watchExpiries(log: Logger): (status: SubmissionStatus, agreed: ConsensusConfig) => void {
  let hasWarned = false
  return (status, { minRoundtimeMs, roundtimeMs }) => {
    if (hasWarned || status.status !== 'rejected' || status.reason !== 'max_ledger_expired') return
    if (minRoundtimeMs === roundtimeMs) return
    hasWarned = true
    log.warn(
      `A user's input has expired. HotPocket's clients give it ten ledgers, which may close here much sooner than ten round times. If users lose inputs, let the validators run \`hp-p2p config set <dir> minroundtime ${roundtimeMs}\`; answers then take one to two round times.`
    )
  }
}
