/** What keeps the cost of verifying a history of years within bounds. */
import { ClassicLevel } from 'classic-level'
import { expect, it, onTestFinished, vi } from 'vitest'
import { DAY_MS } from '../../../../src/base/util/duration.ts'
import { contractPaths } from '../../../../src/config/index.ts'
import { scrubPeriodMs } from '../../../../src/engine/replication/history/scrub.ts'
import { withLedgerStore } from '../../../../src/engine/replication/stopped.ts'
import { verifyChain } from '../../../../src/storage/ledger/index.ts'
import { makeDir } from './chain.ts'
import { fillStore, makeChangingChain } from './changing-chain.ts'

const LENGTH = 20

async function makeNodeDir(): Promise<string> {
  const dir = await makeDir()
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await dir.remove()
  })
  await (await fillStore(contractPaths(dir.path).ledgers, makeChangingChain(LENGTH, [5]))).close()
  return dir.path
}

it('a command verifies the ledgers without the thread pool', async () => {
  await withLedgerStore(await makeNodeDir(), async (store) => {
    const pooled = vi.spyOn(ClassicLevel.prototype, 'get')
    expect(await verifyChain(store)).toMatchObject({ ok: true, checked: LENGTH })
    expect(pooled).not.toHaveBeenCalled()
  })
})

it('a command does not take a failed read for a missing value', async () => {
  await withLedgerStore(await makeNodeDir(), async (store) => {
    const damage = new Error('Corruption: bad block contents')
    vi.spyOn(ClassicLevel.prototype, 'getSync').mockImplementation(() => {
      throw damage
    })
    vi.spyOn(ClassicLevel.prototype, 'get').mockRejectedValue(damage)
    await expect(store.get(3)).rejects.toMatchObject({ code: 'damaged' })
  })
})

it('a search for damage does not read the deduplication log', async () => {
  await withLedgerStore(await makeNodeDir(), async (store) => {
    const readLog = vi.spyOn(store.taken, 'readLog')
    expect(await verifyChain(store, { from: 10, trustsInputs: true })).toMatchObject({ ok: true })
    expect(readLog).not.toHaveBeenCalled()
  })
})

it('the scrub takes more days for more ledgers, and never more than a timer can wait', () => {
  expect([0, 100_000, 900_000].map((ledgers) => scrubPeriodMs(ledgers) / DAY_MS)).toEqual([1, 1, 9])
  expect(scrubPeriodMs(Number.MAX_SAFE_INTEGER)).toBeLessThan(2 ** 31)
})
