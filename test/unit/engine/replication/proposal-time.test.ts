import { afterEach, expect, it, vi } from 'vitest'
import { ProposalTime } from '../../../../src/engine/replication/inputs/proposal-time.ts'

afterEach(() => void vi.useRealTimers())

// Ledger 7 has the time 50,000, and closed 1,000 ms ago.
it.each([
  ['its clock, if that is right', true, 51_000, { seq: 7, durationMs: 300 }, 51_000],
  ['the end of the execution, if its clock is behind', true, 30_000, { seq: 7, durationMs: 300.5 }, 50_300],
  ['no more than has passed', true, 30_000, { seq: 7, durationMs: 9000 }, 51_000],
  ['all that has passed, if it has just started', true, 30_000, null, 51_000],
  ['its clock for a program without an adapter', false, 30_000, { seq: 7, durationMs: 300 }, 30_000]
])('a validator proposes %s', (_, isAdapted, clockMs, last, proposedMs) => {
  vi.useFakeTimers()
  const tip = () => ({ seq: 7, timeMs: 50_000 })
  const time = new ProposalTime({ isAdapted: () => isAdapted, tip, lastExecution: () => last })
  vi.advanceTimersByTime(5000)
  time.ledgerClosed()
  vi.advanceTimersByTime(1000)
  vi.setSystemTime(clockMs)
  expect(time.now()).toBe(proposedMs)
})

it('lets a clock that was set back by an hour catch up, with a request every ten seconds', () => {
  vi.useFakeTimers()
  let tip = { seq: 1, timeMs: Date.now() + 3_600_000 }
  const last = { seq: 1, durationMs: 100 }
  const time = new ProposalTime({ isAdapted: () => true, tip: () => tip, lastExecution: () => last })
  const closeAfter = (ms: number) => {
    vi.advanceTimersByTime(ms)
    tip = { seq: tip.seq + 1, timeMs: Math.max(tip.timeMs + 1, time.now()) }
    time.ledgerClosed()
  }
  for (let request = 0; request < 370; request++) {
    // This ledger only agrees on the last one's result, and is not executed.
    closeAfter(100)
    closeAfter(9900)
    last.seq = tip.seq
  }
  expect(tip.timeMs - Date.now()).toBe(0)
})
