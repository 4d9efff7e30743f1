import { expect, it } from 'vitest'
import { GROUP_LIMITS, GroupSize } from '../../../../src/users/reads/service/group-size.ts'

/** Returns the size of each of 200 full groups, which take as long as `msOf` says. */
function sizesOf(msOf: (reads: number, turn: number) => number, size = new GroupSize()): number[] {
  return Array.from({ length: 200 }, (_, turn) => {
    const reads = size.current
    size.succeeded(reads, msOf(reads, turn))
    return reads
  })
}

it('fits a group to the time that its reads take', () => {
  expect(sizesOf((reads) => 0.1 * reads).at(-1)).toBe(GROUP_LIMITS.reads)
  expect(sizesOf((reads) => 4 * reads).at(-1)).toBe(5)
  expect(sizesOf((reads) => 100 * reads).at(-1)).toBe(1)
})

it('shrinks the groups quickly when the reads become slow', () => {
  const sizes = sizesOf((reads, turn) => (turn < 100 ? 0.1 : 3) * reads)
  expect(sizes.slice(100, 104)).toEqual([64, 32, 16, 8])
})

it('keeps the groups large while most of them wait for a processor', () => {
  const sizes = sizesOf((reads, turn) => 0.1 * reads + (turn < 10 || turn % 8 === 0 ? 0 : 30))
  expect(Math.min(...sizes.slice(100))).toBeGreaterThan(GROUP_LIMITS.reads / 2)
})

it('shrinks the groups to one read only while nobody queues', () => {
  const size = new GroupSize()
  for (let turn = 0; turn < 10; turn++) size.succeeded(size.current, 30, 200)
  expect(size.current).toBe(GROUP_LIMITS.reads)
  expect(sizesOf(() => 30, size).at(-1)).toBe(1)
})
