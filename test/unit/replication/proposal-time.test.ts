import { afterEach, expect, it, vi } from 'vitest'
import { ProposalTime } from '../../../src/replication/inputs/proposal-time.js'

afterEach(() => void vi.useRealTimers())

// Ledger 7 has the time 50,000, and closed 1,000 ms ago.
it.each([
  ['its clock, if that is right', true, 51_000, { seq: 7, durationMs: 300 }, 51_000],
  ['the end of the execution, if its clock is behind', true, 30_000, { seq: 7, durationMs: 300.5 }, 50_300],
  ['no more than has passed', true, 30_000, { seq: 7, durationMs: 9000 }, 51_000],
  ['all that has passed, if it has not executed the ledger', true, 30_000, { seq: 6, durationMs: 1 }, 51_000],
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
