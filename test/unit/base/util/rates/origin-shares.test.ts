import { expect, it } from 'vitest'
import { OriginShares } from '../../../../../src/base/util/rates/origin-shares.ts'

function fill(shares: OriginShares, origin: string, amount = 1): number {
  let count = 0
  for (; shares.headroom(origin) >= amount; count++) shares.add(origin, amount)
  return count
}

it('leaves room for others beside an origin that takes all it can', () => {
  const shares = new OriginShares(() => 16)
  expect([fill(shares, 'a'), fill(shares, 'b'), fill(shares, 'c', 3)]).toEqual([8, 4, 1])
  shares.add('a', -8)
  expect([shares.held.of('a'), fill(shares, 'a')]).toEqual([0, 5])
})

it('lets one origin take four fifths with a factor of 4', () => {
  expect(fill(new OriginShares(() => 100, 4), 'a')).toBe(80)
})
