import { describe, expect, it } from 'vitest'
import type { Vote } from '../../../src/sdk/node/agreement.ts'
import { Median } from '../../../src/sdk/node/median.ts'
import { type Plan, runMedian, TIMING } from '../../helpers/agreement-adversary.ts'
import { IS_LONG } from '../../helpers/long.ts'

const SEEDS = Number(process.env.HP_SEEDS ?? (IS_LONG ? 20_000 : 80))
/** Few runs need the locks and the leader's memory. These do. */
const RARE_SEEDS = [820, 1087, 3365]

/** Returns the time at which the last node had the result. */
function expectAgreement(plan: Plan): number {
  const traces = runMedian(plan)
  const validators = traces.slice(0, -1)
  const values = validators.map(({ value }) => value as number)
  const votesOf = (wanted: string) => validators.flatMap(({ said }) => said.filter(([kind]) => kind === wanted))
  // A second value among these could become a result in a run that goes on differently.
  const results = new Set([...traces.map(({ result }) => result), ...votesOf('done').map((vote) => vote[2])])
  const isFair = (value: unknown) =>
    typeof value === 'number' && Math.min(...values) <= value && value <= Math.max(...values)
  const isRight = results.size === 1 && [...results, ...votesOf('echo').map((vote) => vote[2])].every(isFair)
  if (!isRight) expect.fail(`${JSON.stringify(plan)}: the values ${values} gave ${JSON.stringify([...results])}`)
  return Math.max(...traces.map(({ endMs }) => endMs))
}

describe('the median of the party line', { timeout: IS_LONG ? 900_000 : 60_000 }, () => {
  it('is the same everywhere, and between honest values, whatever liars and delays do', () => {
    for (const seed of [...RARE_SEEDS, ...Array(2 * SEEDS).keys()]) {
      expectAgreement({ seed, validators: seed % 10 > 0 ? 4 : 5 + (seed % 3), fault: 'lying', isTimely: false })
    }
  })

  it('comes before the timeout on a timely network', () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const plan = { seed, validators: seed % 10 > 0 ? 4 : 1 + ((seed / 10) % 6), isTimely: true }
      expect(expectAgreement({ ...plan, fault: 'lying' }), `seed ${seed}`).toBeLessThan(TIMING.timeoutMs)
    }
  })

  it('takes five messages, and one pause more when it first misses a dead validator', () => {
    for (let seed = 0; seed < 12; seed++) {
      const plan = { seed, validators: seed < 8 ? 4 : 7, isTimely: true, fixedDelayMs: 10 }
      expect(expectAgreement({ ...plan, fault: 'none' })).toBe(50)
      expect(expectAgreement({ ...plan, fault: 'dead' })).toBe(50 + TIMING.unitMs)
      expect(expectAgreement({ ...plan, fault: 'dead', isKnownAbsent: true })).toBe(50)
    }
  })

  it('is the lower median of all values when nobody is faulty', () => {
    for (let validators = 1; validators <= 7; validators++) {
      const traces = runMedian({ seed: validators, validators, fault: 'none', isTimely: true, fixedDelayMs: 10 })
      const values = traces.slice(0, -1).map(({ value }) => value)
      expect(traces[0]?.result).toBe(values.sort()[Math.floor((validators - 1) / 2)])
    }
  })

  it('becomes ready with those who are, although it has missed their echoes', () => {
    const said: Vote[] = []
    const options = { unl: ['a', 'b', 'c', 'd'], self: 'a', absent: new Set<string>(), unitMs: 100 }
    const median = new Median(1, { ...options, say: (vote) => said.push(vote) })
    const lastSaid = ['b', 'c'].map((node) => {
      median.take(node, ['ready', 0, 2])
      median.step(0)
      return said.at(-1)
    })
    expect(lastSaid.map(String)).toEqual(['value,0,1', 'ready,0,2'])
  })

  it('agrees on no number, without a pause, when over a third of the validators have none', () => {
    for (const [validators, unusable] of [
      [4, 2],
      [4, 4],
      [7, 3]
    ] as const) {
      const plan = { seed: 1, validators, unusable, fault: 'none', isTimely: true, fixedDelayMs: 10 } as const
      for (const trace of runMedian(plan)) expect(trace).toMatchObject({ result: null, endMs: 50 })
    }
  })
})
