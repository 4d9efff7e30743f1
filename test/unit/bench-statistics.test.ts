import { describe, expect, it } from 'vitest'
import { compare, figureOf, orderOf } from '../../scripts/bench/bank/statistics.ts'
import { Random } from '../sim/random.ts'

/** Pairs of starts on a machine whose speed varies threefold, and of which each network is by chance up to 15 % off. */
function simulate(experiments: number, starts: number, trueRatio: number) {
  const random = new Random(1)
  return Array.from({ length: experiments }, () => {
    const speeds = Array.from({ length: starts }, () => 1 + 2 * random.fraction())
    const play = (factor: number) => speeds.map((speed) => factor * speed * (0.85 + 0.3 * random.fraction()))
    return compare(play(trueRatio), play(1))
  })
}

describe('the figure of a start', () => {
  it('counts a stall with its whole length', () => {
    expect(figureOf([1, 1, 1, 7].map((per) => ({ amount: 100, per })))).toBe(40)
  })

  it("takes a percentile of all turns' waits together", () => {
    const turnsAt = (share: number) => [[1, 2, 3, 4], [], [100]].map((waits) => ({ waits, share }))
    expect(figureOf(turnsAt(0.5))).toBe(3)
    expect(figureOf(turnsAt(0.99))).toBe(100)
  })

  it('varies whom a contender follows, and gives none two turns in a row', () => {
    const sequenceOf = (names: string) => [0, 1, 2].map((round) => orderOf([...names], round).join('')).join(' ')
    expect(sequenceOf('ab')).toBe('ab ab ab')
    expect(sequenceOf('abcd')).toBe('abcd adcb abcd')
  })
})

describe('a comparison of starts', () => {
  it('is not widened by a drift that slows both alike', () => {
    const { value, low, high } = compare([11, 22, 33, 110], [10, 20, 30, 100])
    for (const bound of [value, low, high]) expect(bound).toBeCloseTo(1.1, 10)
  })

  it.each([
    [2, 12.706],
    [4, 3.182],
    [10, 2.262],
    [12, 2.201],
    [30, 2.045]
  ])("gives Student's interval for %i starts", (starts, quantile) => {
    const own = Array.from({ length: starts }, (_, start) => Math.exp(start % 2 === 0 ? 0.1 : -0.1))
    const { high } = compare(own, Array(starts).fill(1))
    expect(10 * Math.log(high) * Math.sqrt(starts - 1)).toBeCloseTo(quantile, 1)
  })

  it('gives the inverse when the contenders change places', () => {
    expect(compare([3, 5, 4, 9], [2, 2, 3, 4]).low).toBeCloseTo(1 / compare([2, 2, 3, 4], [3, 5, 4, 9]).high, 10)
  })

  it.each([5, 8, 30])('has the true ratio in about 95 of 100 intervals of %i starts', (starts) => {
    const hits = simulate(1000, starts, 1.1).filter(({ low, high }) => low <= 1.1 && high >= 1.1)
    expect(hits.length).toBeGreaterThan(920)
    expect(hits.length).toBeLessThan(980)
  })

  it('bounds nothing with one start', () => {
    expect(compare([3], [1])).toMatchObject({ low: 0, high: Number.POSITIVE_INFINITY })
  })

  it('refuses missing figures, and figures of zero', () => {
    expect(() => compare([1, 1], [1])).toThrow('from each start')
    expect(() => compare([1, 1], [1, 0])).toThrow('above zero')
  })
})
