import { expect, it } from 'vitest'
import { CostBook } from '../../../../src/base/util/rates/cost-book.ts'
import { LedgerTime } from '../../../../src/engine/mempool/ledger-time.ts'

/** Returns how much work may wait after full ledgers, each of which has taken `extraMs` beside its requests. */
function queueAfter(extraMs: number, isPause: boolean): number {
  let nowMs = 0
  const costs = new CostBook(() => nowMs)
  const time = new LedgerTime(costs, { now: () => nowMs, active: () => 0 })
  time.limitRequests(() => 3)
  for (let ledger = 0; ledger < 6; ledger++) {
    const fits = time.createFilter([])
    while (fits('user', 1));
    nowMs += extraMs
    if (isPause) time.paused(extraMs)
    time.executed(new Map([['user', { requests: 1, ms: 0 }]]))
  }
  return time.queueMs
}

it('slow consensus lengthens the ledgers, and a pause for a validator that catches up does not', () => {
  expect(queueAfter(800, false)).toBeGreaterThan(queueAfter(0, false))
  expect(queueAfter(800, true)).toBe(queueAfter(0, false))
})
