/** The reads of the web template's page, with stand-ins for React and the connection. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { HotPocketClientError } from '../../../src/client/errors.js'

const { read, show } = vi.hoisted(() => ({ read: vi.fn(), show: vi.fn() }))
vi.mock('hp-p2p/client', () => import('../../../src/client/errors.js'))
vi.mock('react', () => ({ useState: () => [{}, show], useEffect: (effect: () => void) => void effect() }))
vi.mock('../../../templates/web/src/api.ts', () => ({ message: (name: string) => name }))
vi.mock('../../../templates/web/web/network.ts', () => ({ client: { read, subscribe: async () => [] } }))

/** The template has types of its own, which this project's check must not follow. */
const LIVE: string = '../../../templates/web/web/live.ts'

async function lastShownAfter(refusal: string): Promise<unknown> {
  const { useLive } = await import(LIVE)
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  read.mockReset().mockRejectedValueOnce(new HotPocketClientError('contract_error', refusal)).mockResolvedValue('Ann')
  useLive('session')
  await vi.runAllTimersAsync()
  return show.mock.lastCall?.[0]
}

it("a page that is opened before the network's first migration reads again, although no event comes", async () => {
  const refusal = 'the state is not migrated yet: read again after the next ledger'
  expect(await lastShownAfter(refusal)).toEqual({ value: 'Ann' })
})

it("a page shows the contract's own refusal, and does not ask again", async () => {
  expect(await lastShownAfter('Only members can do this.')).toEqual({ problem: 'Only members can do this.' })
})
