import { describe, expect, test } from 'vitest'
import { createUserRates } from '../../../src/users/server/user-rates.ts'

describe('inputs of a user a minute', () => {
  test('are counted over all connections, each user apart, and come back with time', () => {
    let nowMs = 0
    const rates = createUserRates(60, () => nowMs)
    const admitted = (user: string, count: number) =>
      Array.from({ length: count }, () => rates.take(user)).filter(Boolean).length
    expect(admitted('ann', 100)).toBe(60)
    expect(admitted('bob', 10)).toBe(10)
    nowMs += 5000
    expect(admitted('ann', 100)).toBe(5)
    nowMs += 60_000
    expect(admitted('ann', 100)).toBe(60)
  })

  test('are remembered for a bounded number of users', () => {
    const rates = createUserRates(1, () => 0)
    for (let user = 0; user < 70_000; user++) rates.take(`user ${user}`)
    expect(rates.take('user 69999')).toBe(false)
    expect(rates.take('user 0')).toBe(true)
  })
})
