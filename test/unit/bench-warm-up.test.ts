import { describe, expect, it } from 'vitest'
import { formatWarmth } from '../../scripts/bench/bank/report.js'
import { warmthOf, warmUp } from '../../scripts/bench/bank/warm-up.js'

/** A contender's rate after so many seconds of load. */
type Curve = (seconds: number) => number

const flat: Curve = () => 1000
const doublingIn20: Curve = (seconds) => 1000 + 50 * Math.min(seconds, 20)
const rising: Curve = (seconds) => 1.1 ** seconds

async function warm(groups: Curve[][], capSeconds: number) {
  const warmths = await warmUp(groups, async (curve, round) => ({ amount: curve(round), per: 1 }), capSeconds)
  return [...warmths.values()]
}

describe('a warm-up', () => {
  it('lasts until the rate has stopped rising, for each group by itself', async () => {
    const [quick, slow] = await warm([[flat], [doublingIn20]], 40)
    expect(quick).toEqual({ seconds: 12, isSteady: true })
    expect(slow?.isSteady).toBe(true)
    expect(slow?.seconds).toBeGreaterThan(20)
    expect(slow?.seconds).toBeLessThan(32)
  })

  it('goes on after a stall', async () => {
    const stalling: Curve = (seconds) => (seconds === 9 ? 0 : doublingIn20(seconds))
    expect((await warm([[stalling]], 40))[0]?.seconds).toBeGreaterThan(20)
  })

  it('gives the members of a group as many turns', async () => {
    const [quick, slow] = await warm([[flat, doublingIn20]], 40)
    expect(quick).toEqual(slow)
  })

  it('ends at the cap, and says so', async () => {
    expect(await warm([[rising], []], 12)).toEqual([{ seconds: 12, isSteady: false }])
    const warmths = new Map([
      ['this', { seconds: 12.2, isSteady: false }],
      ['rival', { seconds: 8, isSteady: true }]
    ])
    expect(formatWarmth(['this', 'absent', 'rival'], warmths)).toBe('| warm-up, s |  | 12, not steady |  | 8 |')
  })

  it('needs three spans, however long one turn is', () => {
    const turn = { amount: 100, per: 30 }
    expect(warmthOf([turn, turn]).isSteady).toBe(false)
    expect(warmthOf([turn, turn, turn]).isSteady).toBe(true)
  })
})
