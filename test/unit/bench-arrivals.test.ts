import { describe, expect, it } from 'vitest'
import { drawArrivals, offer } from '../../scripts/bench/bank/arrivals.ts'
import type { User } from '../../scripts/bench/rival/cluster.ts'

describe('random arrivals', () => {
  it('follow from their seed', () => {
    expect(drawArrivals(1, 100, 1000)).toEqual(drawArrivals(1, 100, 1000))
    expect(drawArrivals(1, 100, 1000)).not.toEqual(drawArrivals(2, 100, 1000))
  })

  it('have the rate and the gaps of a Poisson process', () => {
    const times = drawArrivals(1, 100, 200_000)
    expect(times.length / 20_000).toBeCloseTo(1, 1)
    const longGaps = times.filter((time, index) => time - (times[index - 1] ?? 0) > 10)
    expect(longGaps.length / times.length).toBeCloseTo(Math.exp(-1), 1)
  })

  it('count the wait for a free user, who has one request under way at a time', async () => {
    let open = 0
    let most = 0
    const user: User = {
      send: () => {
        most = Math.max(most, ++open)
        setTimeout(() => {
          open--
          user.onAnswers(1)
        }, 30)
      },
      onAnswers: () => {},
      close: () => {}
    }
    const waits = await offer([user], [0, 1, 2])
    expect(most).toBe(1)
    expect(waits[2]).toBeGreaterThan(80)
  })

  it('do not wait for earlier answers', async () => {
    let sent = 0
    const users: User[] = Array.from({ length: 3 }, () => ({
      send: () => {
        if (++sent === users.length) for (const user of users) user.onAnswers(1)
      },
      onAnswers: () => {},
      close: () => {}
    }))
    expect(await offer(users, [0, 5, 10])).toHaveLength(3)
  })
})
