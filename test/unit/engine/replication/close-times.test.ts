import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { CloseTimes } from '../../../../src/engine/replication/close-times.ts'

const HOUR_MS = 3_600_000

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it('tells how long ledgers took and how long none has closed, wherever the clock is put', () => {
  const closes = new CloseTimes()
  vi.advanceTimersByTime(200)
  expect([closes.isEmpty, closes.silenceMs, closes.lastTookMs]).toEqual([true, 200, null])
  closes.ledgerClosed()
  for (const jumpMs of [-HOUR_MS, HOUR_MS]) {
    vi.advanceTimersByTime(1000)
    vi.setSystemTime(Date.now() + jumpMs)
    expect(closes.silenceMs).toBe(1000)
    closes.ledgerClosed()
    expect(closes.lastTookMs).toBe(1000)
  }
  expect([closes.isEmpty, closes.within(1500), closes.within(60_000)]).toEqual([false, 2, 3])
})
