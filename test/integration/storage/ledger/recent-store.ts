import { onTestFinished } from 'vitest'
import type { History } from '../../../../src/base/model/history.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { GENESIS, log, makeDir } from '../../../unit/storage/ledger/chain.ts'
import { appendAll, milestonesOf, type Step } from '../../../unit/storage/ledger/changing-chain.ts'

export async function openAt(path: string, history: History = 'full'): Promise<LedgerStore> {
  const store = await LedgerStore.open(path, { log, history })
  onTestFinished(() => store.close())
  await store.putGenesis(GENESIS)
  return store
}

export const startAt = (steps: Step[], base: number) => ({
  milestones: milestonesOf(steps, base),
  base: (steps[base - 1] as Step).linkRecord
})

/** A store with the ledgers after `base`, which awaits the older ones. */
export async function recentStore(steps: Step[], base: number, history: History = 'full'): Promise<LedgerStore> {
  const { path, remove } = await makeDir()
  onTestFinished(remove)
  const store = await openAt(path, history)
  if (base > 0) await store.startFrom(startAt(steps, base))
  await appendAll(store, steps.slice(base))
  await store.older.expect(history)
  return store
}
