import { describe, expect, it } from 'vitest'
import { parseResults } from '../../scripts/bench/bank/chart.js'
import { formatHead, formatRow } from '../../scripts/bench/bank/report.js'
import { formatResults, resultsOf } from '../../scripts/bench/bank/results.js'
import { compare, figureOf, orderOf, type Quotient } from '../../scripts/bench/bank/statistics.js'
import { Random } from '../sim/random.js'

const turnsOf = (...amounts: number[]): Quotient[] => amounts.map((amount) => ({ amount, per: 1 }))

/** Seeded pairs of turns on a machine whose speed varies threefold between rounds, and by ±15 % between turns. */
function simulate(experiments: number, rounds: number, trueRatio: number) {
  let seed = 1
  const random = (): number => {
    seed = (seed * 48_271) % 2_147_483_647
    return seed / 2_147_483_647
  }
  return Array.from({ length: experiments }, () => {
    const speeds = Array.from({ length: rounds }, () => 1 + 2 * random())
    const play = (factor: number) => turnsOf(...speeds.map((speed) => factor * speed * (0.85 + 0.3 * random())))
    return compare(play(trueRatio), play(1))
  })
}

describe('a comparison of turns', () => {
  it('counts a stall with its whole length', () => {
    expect(figureOf([...turnsOf(100, 100, 100), { amount: 100, per: 7 }])).toBe(40)
  })

  it('is not widened by a drift that slows both alike', () => {
    const { value, low, high } = compare(turnsOf(11, 22, 33, 110), turnsOf(10, 20, 30, 100))
    for (const bound of [value, low, high]) expect(bound).toBeCloseTo(1.1, 10)
  })

  it.each([
    [4, 3.182],
    [10, 2.262],
    [12, 2.201],
    [30, 2.045]
  ])("gives Student's interval for small differences in %i rounds", (rounds, quantile) => {
    const own = turnsOf(...Array.from({ length: rounds }, (_, round) => (round % 2 === 0 ? 1001 : 999)))
    const { high } = compare(own, turnsOf(...own.map(() => 1000)))
    expect((high - 1) * 1000 * Math.sqrt(rounds - 1)).toBeCloseTo(quantile, 1)
  })

  it('gives the inverse when the contenders change places', () => {
    const first = turnsOf(3, 5, 4, 9)
    const second = turnsOf(2, 2, 3, 4)
    expect(compare(first, second).low).toBeCloseTo(1 / compare(second, first).high, 10)
  })

  it.each([4, 8, 30])('has the true ratio in about 95 of 100 intervals of %i rounds', (rounds) => {
    const hits = simulate(1000, rounds, 1.1).filter(({ low, high }) => low <= 1.1 && high >= 1.1)
    expect(hits.length).toBeGreaterThan(920)
    expect(hits.length).toBeLessThan(980)
  })

  it('tells a tenth in 40 rounds', () => {
    expect(simulate(200, 40, 1.1).filter(({ low }) => low > 1).length).toBeGreaterThan(180)
  })

  it('refuses missing turns, too few rounds, and figures of zero', () => {
    expect(() => compare(turnsOf(1, 1, 1, 1), turnsOf(1))).toThrow('whole rounds')
    expect(() => compare(turnsOf(1, 1, 1), turnsOf(1, 1, 1))).toThrow('whole rounds')
    expect(() => compare(turnsOf(1, 1, 1, 1), turnsOf(0, 0, 0, 0))).toThrow('above zero')
  })

  it('varies whom a contender follows, and gives none two turns in a row', () => {
    const sequenceOf = (names: string) => [0, 1, 2].map((round) => orderOf([...names], round).join('')).join(' ')
    expect(sequenceOf('ab')).toBe('ab ab ab')
    expect(sequenceOf('abcd')).toBe('abcd adcb abcd')
  })

  it('is printed as the ratio of this build to each other contender', () => {
    const play = (ms: number) => turnsOf(ms, ms, ms, ms).map((turn) => ({ ms: turn, CPU: { amount: 6, per: ms } }))
    const turns = new Map(Object.entries({ this: play(2), before: play(4), smaller: play(1) }))
    expect(formatRow('Answer', ['this', 'before', 'absent'], turns).split('\n')).toEqual([
      '| **Answer**, ms | 4 | 2 | 0.50 [0.50, 0.50] (4) |  |',
      '| CPU |  | 3 | 2.00 [2.00, 2.00] (1.5) |  |',
      '| this / smaller |  | 2.00 [2.00, 2.00] (1) |  |  |'
    ])
  })
})

describe('a percentile', () => {
  it("is that of all turns' waits together", () => {
    const turnsAt = (share: number) => [[1, 2, 3, 4], [], [100]].map((waits) => ({ waits, share }))
    expect(figureOf(turnsAt(0.5))).toBe(3)
    expect(figureOf(turnsAt(0.99))).toBe(100)
  })

  it.each([0.5, 0.99])('of %f has the true ratio in about 9 of 10 intervals or more', (share) => {
    const random = new Random(1)
    const play = (meanMs: number) =>
      Array.from({ length: 6 }, () => ({
        waits: Array.from({ length: 100 }, () => -meanMs * Math.log(1 - random.fraction())),
        share
      }))
    const ratios = Array.from({ length: 40 }, () => compare(play(20), play(10)))
    expect(ratios.filter(({ low, high }) => low <= 2 && high >= 2).length).toBeGreaterThanOrEqual(35)
  })
})

describe('the results', () => {
  it('name the version of Node.js, and keep every figure with its ratio', () => {
    const play = (ms: number) => turnsOf(ms, ms, ms, ms).map((turn) => ({ ms: turn, p99: { waits: [9], share: 0.99 } }))
    const turns = new Map(Object.entries({ this: play(2), before: play(3) }))
    const warmUp = { seconds: 8, isSteady: true }
    const [, before] = parseResults(formatResults(resultsOf('next', turns, new Map([['before', warmUp]]))))
    expect(before).toMatchObject({ row: 'next', system: 'before', value: 3, node: process.version, rounds: 4, warmUp })
    expect(before).toMatchObject({ figures: { ms: { ratio: { value: 0.6667 } }, p99: { value: 9 } } })
    expect(formatHead(['this'])).toContain(`Node.js ${process.version}`)
  })
})
