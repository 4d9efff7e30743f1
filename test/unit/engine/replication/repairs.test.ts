import { expect, it, onTestFinished, vi } from 'vitest'
import { StateRepair } from '../../../../src/engine/replication/execution/state-repair.ts'
import { LedgerRepair } from '../../../../src/engine/replication/history/ledger-repair.ts'

it('a stop ends the search through a long run of missing ledgers', async () => {
  const stopping = new AbortController()
  let reads = 0
  const link = async () => {
    if (++reads === 10) stopping.abort()
    return null
  }
  const ledgers = { first: () => 1, tip: () => ({ seq: 100_000 }), link }
  const repair = new LedgerRepair({ ledgers, signal: stopping.signal } as never)
  expect(await repair.repair({ seq: 1, part: 'ledger' } as never, {} as never)).toBe(false)
  expect(reads).toBe(10)
})

it('warns that no peer has the state only if that lasts, and then once', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const ledger = { header: { seq: 1, result: { stateRoot: 'ab'.repeat(32) } } }
  const log = { warn: vi.fn() }
  const parts = { ledgers: { get: async () => ({ ledger }) }, state: {}, network: { peers: () => [] }, log }
  const repair = new StateRepair({ ...parts, signal: new AbortController().signal } as never)
  await repair.copyNewest({ newest: 1 } as never)
  expect(repair.copyFailure?.message).toContain('no connected peer')
  expect(log.warn).not.toHaveBeenCalled()
  vi.advanceTimersByTime(10_000)
  await repair.copyNewest({ newest: 1 } as never)
  expect(log.warn.mock.calls).toEqual([[expect.stringContaining('no connected peer')]])
})
