import { expect, it } from 'vitest'
import { runSoak, SOAK_EVENTS } from '../../chaos/soak.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'

it('a resident bank keeps its sums through kills, a void ledger and a deploy', {
  ...NEEDS_LINUX,
  timeout: 420_000
}, async () => {
  const outcome = await runSoak({ bank: 'node', accounts: 21_000, minutes: 0, calmMs: 2000, window: 4 })
  expect(outcome.events).toEqual([...SOAK_EVENTS, ...SOAK_EVENTS, ...SOAK_EVENTS])
  expect(outcome.transfers).toBeGreaterThan(0)
  expect(outcome.reads).toBeGreaterThan(0)
  // Less than any Node.js process would mean that the contracts were not found.
  expect(outcome.memory.get('contracts 0')?.thirds[2]).toBeGreaterThan(10)
})
