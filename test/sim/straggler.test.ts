import { expect, test } from 'vitest'
import { EXECUTION_MS, PacedNet } from './paced-net.ts'

test.each([300, 1000, 2000])(
  'a validator that is %i ms behind with its execution gets into a busy network again',
  (lateMs) => {
    const net = new PacedNet([0, 0, 0, lateMs], 'busy')
    for (const validator of net.validators) validator.start()
    while (net.clock.step(20_000));
    const sizes = [...net.sizes.values()]
    const first = sizes.indexOf(4)
    expect(first).toBeGreaterThanOrEqual(0)
    // It gains an eighth of an execution in each ledger, and then serves its probation.
    expect(first).toBeLessThan(lateMs / (EXECUTION_MS / 8) + 10)
    expect(sizes.slice(first).every((size) => size === 4)).toBe(true)
    // The others do not wait for it all the time meanwhile: a ledger takes little more than an execution.
    expect(sizes.length).toBeGreaterThan(20_000 / (1.3 * EXECUTION_MS))
  }
)

test('16 validators whose executions end within half a second answer without a further ledger', () => {
  const net = new PacedNet(
    Array.from({ length: 16 }, (_, index) => 30 * index),
    'one input'
  )
  for (const validator of net.validators) validator.start()
  while (net.clock.step(900));
  expect([net.answered.size, net.sizes.size]).toEqual([16, 0])
})
