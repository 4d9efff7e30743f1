import { expect, it, onTestFinished, vi } from 'vitest'
import type { Calls } from '../../../src/client/calls/calls.ts'
import type { Confirmer } from '../../../src/client/verified/confirmer.ts'
import { followVerified, type VerifiedFeed } from '../../../src/client/verified/events.ts'

const lineOf = (message: object): Uint8Array => Buffer.from(`${JSON.stringify(message)}\n`)

it.each([
  ['a live list', { withheld: true }, 7, ['withheld', 'progress']],
  ['a live list, about a ledger that no validator has signed', { withheld: true }, 8, ['progress']],
  ['a plain subscription', {}, 7, ['progress']]
])("an untrusted node's word of withheld events, for %s", async (_, options, seq, types) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const open = vi.fn<Calls['open']>(() => () => {})
  const ask = async () => ({ bytes: lineOf({ type: 'progress', isLive: true, cursor: '7' }), staleMs: 0 })
  const take = vi.fn<VerifiedFeed['take']>()
  const feed = { ...options, topics: ['orders/*'], read: null, cursor: () => '6', take } as unknown as VerifiedFeed
  onTestFinished(followVerified({ open } as unknown as Calls, { ask } as unknown as Confirmer, feed))
  await vi.advanceTimersByTimeAsync(100)
  open.mock.lastCall?.[2].part?.(lineOf({ type: 'withheld', seq }))
  await vi.advanceTimersByTimeAsync(20_000)
  expect(take.mock.calls.map(([messages]) => messages.map(({ type }) => type))).toEqual([['progress'], types])
})
