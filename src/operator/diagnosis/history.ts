/** The checks that say which part of its history a node lacks. */

import { describeSpan } from '../../base/util/duration.ts'
import { formatCount } from '../../base/util/format.ts'
import type { HistoryStatus } from '../../engine/api/status.ts'
import {
  blockEndOf,
  countLedgers,
  describeRanges,
  type Hole,
  type SharedLedgers,
  spanOf,
  subtractRanges
} from '../../storage/ledger/index.ts'
import { describeAwaited, describeMissingOutputs, MISSING_OUTPUTS_ADVICE } from '../admin-api/history-words.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { raise } from './check.ts'

/** A store of an older release has no index yet, and reading all of its headers may take minutes. */
const STOPPED_CHECK_MS = 3000

const ROOM_ADVICE = 'free some space or enlarge the disk, and keep the nodes that have them running'
const WAITING_ADVICE =
  'keep the nodes that have them running. If there are none, stop this node and give `hp-p2p ledger import` a backup that has them'
const PAUSED_ADVICE = 'let that finish; if it hangs, end it or the program that reads its output'
const OLDER_ADVICE =
  'connect a node that has them, or stop this node and give `hp-p2p ledger import` a backup or an export that has them'

function examineOlder(
  { left, leftMs, obstacle, isPaused }: NonNullable<HistoryStatus['older']>,
  lacksRoom: boolean
): DoctorCheck {
  const what = `about ${formatCount(left, 'old ledger')}`
  if (lacksRoom) return raise('history-missing', `${what} cannot be fetched: the disk is too full`, ROOM_ADVICE)
  if (obstacle !== null) return raise('history-missing', `${what} cannot be fetched: ${obstacle}`, OLDER_ADVICE)
  const found = `the node has yet to fetch ${what}`
  if (isPaused) return raise('history-fetching', `${found}, and waits for a backup or an export`, PAUSED_ADVICE)
  // Until some have arrived, it is unknown whether any node has them.
  if (leftMs === null) return raise('history-fetching', found, WAITING_ADVICE)
  return raise('history-fetching', `${found}, which should take ${describeSpan(leftMs)}`)
}

export function examineOutputs({ older, missing, isStalled, lacksRoom, unchecked }: HistoryStatus): DoctorCheck[] {
  // The holes are final only once all ledgers are here.
  if (older !== undefined) return [examineOlder(older, lacksRoom)]
  const checks = examineUnchecked(unchecked)
  if (missing === null) return checks
  const what = describeMissingOutputs(missing)
  if (lacksRoom) {
    return [
      raise('history-missing', `${what} are missing here, and the disk is too full for them`, ROOM_ADVICE),
      ...checks
    ]
  }
  if (isStalled) return [raise('history-missing', `${what} are missing here, and no peer supplies them`), ...checks]
  return [raise('history-fetching', `${what} are missing here, and are being fetched`), ...checks]
}

export async function examineStoredOutputs(store: SharedLedgers): Promise<DoctorCheck[]> {
  if (store.older.awaited !== null)
    return [
      raise(
        'history-missing',
        `missing here: ${describeAwaited(store.first())}`,
        `start the node. If no peer has them, ${OLDER_ADVICE}`
      )
    ]
  const endMs = performance.now() + STOPPED_CHECK_MS
  const holes: Hole[] = []
  let left = store.settledRanges()
  while (left[0] !== undefined && performance.now() < endMs) {
    const { first } = left[0]
    const last = Math.min(blockEndOf(first), left[0].last)
    holes.push(...(await store.activity.findHoles({ first, last })))
    left = store.settledRanges(last + 1)
  }
  const checks = examineUnchecked(countLedgers(left), '`hp-p2p ledger verify` checks all of them')
  const missing = spanOf(holes)
  if (missing === null) return checks
  const remedy = `start the node, which fetches them. If no peer has them, ${MISSING_OUTPUTS_ADVICE}`
  return [raise('history-missing', `${describeMissingOutputs(missing)} are missing here`, remedy), ...checks]
}

function examineUnchecked(count: number, remedy?: string): DoctorCheck[] {
  const cause = `the answers and events of ${formatCount(count, 'ledger')} are not checked yet`
  return count > 0 ? [raise('history-unchecked', cause, remedy)] : []
}

/** A limited history begins with its oldest ledger, and a full one with ledger 1. */
export function examineGaps(store: SharedLedgers): DoctorCheck[] {
  if (store.older.awaited !== null) return []
  const first = store.history === 'full' ? 1 : store.oldest()
  const gaps = subtractRanges([{ first, last: store.first() - 1 }], store.earlier())
  return gaps.length === 0 ? [] : [raise('history-gap', `this node lacks the ledgers ${describeRanges(gaps)}`)]
}
