import { expect, it } from 'vitest'
import { RequestQueue } from '../../../src/client/signed/request-queue.ts'
import type { Terms } from '../../../src/client/signed/terms.ts'

it.each([
  ['counts batches', { perBatch: true }, 10],
  ['is of 0.13, and counts each request', {}, 3]
])('keeps to the rate of a node that %s', (_, form, size) => {
  const queue = new RequestQueue()
  queue.setRate({ notice: 'input_rate', perMinute: 3, left: 3, ...form })
  const request = { payload: Uint8Array.of(1), isRaw: false, wantsReceipt: false, lifeMs: 1000 }
  for (let count = 0; count < 10; count++) queue.push({ request, isWanted: true, resolve() {}, reject() {} })
  expect(queue.takeBatch({ batchMessages: 1024, batchBytes: 65_536 } as Terms, 64)).toHaveLength(size)
  expect(queue.waitMs > 0).toBe(size === 3)
})
