import { randomBytes } from 'node:crypto'
import { expect, it, vi } from 'vitest'
import { createClaim, sendClaim } from '../../../src/governance/join/claims.ts'
import { RequestError } from '../../../src/network/index.ts'

const KEY = 'ab'.repeat(32)

it.each([
  [['timeout', 'timeout'], 'taken', 3],
  [['timeout', 'timeout', 'timeout'], 'timeout', 3],
  [['refused'], 'refused', 1]
] as const)('a claim that meets %j ends as %s', async (failures, outcome, requests) => {
  const request = vi.fn().mockResolvedValue(new Uint8Array())
  for (const code of failures) request.mockRejectedValueOnce(new RequestError(code, code))
  const claim = createClaim({ seed: randomBytes(32), expiresMs: 1 }, KEY, KEY)
  const sending = sendClaim({ request }, KEY, claim, 'take', new AbortController().signal)
  expect(
    await sending.then(
      () => 'taken',
      ({ code }) => code
    )
  ).toBe(outcome)
  expect(request).toHaveBeenCalledTimes(requests)
})
