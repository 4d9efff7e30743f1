/**
 * The per-user and total quotas that `PendingInputs` applies when it selects inputs for a proposal. Inputs that expire
 * within a few ledgers are exempt.
 */
import { requestsIn, rulesOf } from '../../base/model/inputs/index.ts'
import type { PendingInput } from './types.ts'

/**
 * Limits what a proposal takes beyond each user's first input, while several users send. A fuller ledger takes longer,
 * so the heaviest sender would otherwise set everybody's pace.
 */
export const FAIR_SHARE = { userInputs: 32, userBytes: 32 * 1024, inputs: 256, bytes: 128 * 1024 }

export type FairShare = typeof FAIR_SHARE

/** Returns a filter that passes each user's first input, and further inputs within `factor` times the share. */
export function createShareFilter(share: FairShare, factor: number): (input: PendingInput) => boolean {
  const usedBy = new Map<string, { inputs: number; bytes: number }>()
  const all = { inputs: 0, bytes: 0 }
  return (input) => {
    if (rulesOf(input).expiresSoon) return true
    const { user, account = user, content } = input
    const own = usedBy.get(account)
    const requests = requestsIn(input)
    const inputs = (own?.inputs ?? 0) + requests
    const bytes = (own?.bytes ?? 0) + content.length
    const isWithin =
      inputs <= factor * share.userInputs &&
      bytes <= factor * share.userBytes &&
      all.inputs < factor * share.inputs &&
      all.bytes + content.length <= factor * share.bytes
    if (own !== undefined && !isWithin) return false
    usedBy.set(account, { inputs, bytes })
    all.inputs += requests
    all.bytes += content.length
    return true
  }
}
