/** The check of `hp-p2p doctor` that verifies the newest stored ledgers, to detect damage on disk. */

import { describeRanges, LedgerStoreError, type SharedLedgers, verifyChain } from '../../storage/ledger/index.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { adviseOnFiles, check, raise } from './check.ts'

/** Only the newest ledgers are checked. `ledger verify` checks the whole chain. */
const CHECKED = 200
const LOST_ADVICE = 'check the disk for faults, and connect a node that keeps this ledger: this one keeps asking for it'

/** @param lost a ledger that a running node has found damaged, and could not repair */
export const examineLost = (lost: number | null): DoctorCheck[] =>
  lost === null
    ? []
    : [raise('ledger-damaged', `ledger ${lost} is damaged on this disk, and no peer has it now`, LOST_ADVICE)]

export async function examineLedgers(store: SharedLedgers): Promise<DoctorCheck> {
  const name = 'ledgers'
  const advice =
    '`hp-p2p ledger verify` checks all of them; before you change anything, see "A damaged ledger store" in docs/recovery.md'
  try {
    const { seq } = store.tip()
    const from = Math.max(store.first(), seq - CHECKED + 1)
    const report = await verifyChain(store, { from })
    if (report.problem !== null) {
      return raise('ledger-damaged', `ledger ${report.problem.seq}: ${report.problem.what}`, advice)
    }
    const kept = store.first() > seq ? `ledger ${seq}` : `ledgers ${store.first()} to ${seq}`
    const earlier = store.earlier()
    const before = earlier.length === 0 ? '' : `; before a gap, ledgers ${describeRanges(earlier)} are here too`
    const isAll = from <= Math.max(1, store.first()) && earlier.length === 0
    const verdict = report.checked === 0 ? 'none can be checked yet' : `the newest ${report.checked} are sound`
    const found = `${kept} are here, ${verdict}${before}${isAll ? '' : '; the older ones are not checked'}`
    const repaired = store.repaired()
    if (repaired === null) return check(name, report.checked === 0 ? 'note' : 'ok', found)
    const repair = 'damaged ones were dropped at the start and fetched again'
    return raise('ledger-repaired', `${found}; ${repair}`)
  } catch (error) {
    if (!(error instanceof LedgerStoreError)) throw error
    return error.code === 'damaged'
      ? raise('ledger-damaged', error.message, advice)
      : raise('ledger-unreadable', error.message, adviseOnFiles(error, 'hist/ledgers'))
  }
}
