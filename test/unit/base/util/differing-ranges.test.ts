import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { findDifferingRanges } from '../../../../src/base/util/differing-ranges.ts'

const rangesOf = (data: Buffer, old: Buffer) =>
  findDifferingRanges(data, (into, offset) => old.subarray(offset).copy(into))

it('finds nothing in equal bytes, and joins only differences that lie close together', () => {
  const old = Buffer.alloc(4096)
  expect(rangesOf(old, old)).toEqual([])
  const data = Buffer.from(old).fill(1, 9, 10).fill(1, 100, 104).fill(1, 4095)
  expect(rangesOf(data, old)).toEqual([
    { start: 8, end: 104 },
    { start: 4092, end: 4096 }
  ])
})

it('gives ranges that turn the old bytes into the new ones, at any length and alignment', async () => {
  const length = fc.oneof(fc.nat(20), fc.nat(150_000), fc.integer({ min: 65_530, max: 65_540 }))
  await fc.assert(
    fc.property(length, length, fc.array(fc.nat(), { maxLength: 9 }), fc.nat(3), (newBytes, oldBytes, flips, shift) => {
      const old = Buffer.alloc(oldBytes, 'pattern')
      const data = Buffer.alloc(shift + newBytes)
        .subarray(shift)
        .fill('pattern')
      for (const flip of newBytes === 0 ? [] : flips) data[flip % newBytes] = 0
      const patched = Buffer.alloc(newBytes, 0xff)
      old.copy(patched)
      for (const { start, end } of rangesOf(data, old)) data.copy(patched, start, start, end)
      return patched.equals(data)
    })
  )
})
