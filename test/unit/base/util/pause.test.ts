import { expect, test } from 'vitest'
import { backoffAfter, restAfter } from '../../../../src/base/util/pause.ts'

test('a backoff doubles up to its cap, and stays there when the power overflows', () => {
  const pauses = [0, 1, 2, 3, 5000].map((retries) => backoffAfter(retries, { firstMs: 100, mostMs: 500 }))
  expect(pauses).toEqual([100, 200, 400, 500, 500])
  expect(backoffAfter(10, { firstMs: 1 })).toBe(1024)
})

test('a rest is a multiple of the work, within its bounds', () => {
  expect([0, 10, 100].map((ms) => restAfter(ms, { factor: 4, leastMs: 5, mostMs: 50 }))).toEqual([5, 40, 50])
  expect([-1, 1000].map((ms) => restAfter(ms, { factor: 9 }))).toEqual([0, 9000])
})
