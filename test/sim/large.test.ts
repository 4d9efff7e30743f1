import { expect, test } from 'vitest'
import { PacedNet } from './paced-net.ts'

// A node takes its messages one after another, so the last ones of a large network wait long.
test.each([
  [16, 600],
  [32, 1000]
])('%i validators whose messages take up to %i ms need neither a second round nor a resend', (count, delayMs) => {
  const lateMs = Array.from({ length: count }, (_, index) => (index === 0 ? delayMs : 0))
  const net = new PacedNet(lateMs, 'busy', delayMs)
  for (const validator of net.validators) validator.start()
  while (net.sizes.size < 3 && net.clock.step(60_000));
  expect([...net.sizes.values()]).toEqual([count, count, count])
  expect(net.waste).toEqual({ resends: 0, laterVotes: 0 })
})
