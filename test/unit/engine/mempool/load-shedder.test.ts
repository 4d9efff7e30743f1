import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { Input } from '../../../../src/base/model/index.ts'
import { CostBook } from '../../../../src/base/util/rates/cost-book.ts'
import { type Charge, LoadShedder } from '../../../../src/engine/mempool/load-shedder.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }))
afterEach(() => void vi.useRealTimers())

function start(share = 1) {
  const costs = new CostBook()
  const shedder = new LoadShedder(costs, { queueMs: 7000 * share, ownMsBeside: () => 0 })
  const charges: Charge[] = []
  let made = 0
  const newAddress = () => `10.0.${++made >> 8}.${made & 255}`
  const offer = (address = newAddress(), user = `user ${made++}`, nonce = '00', requests = 1): boolean => {
    costs.arrived(user, address)
    const admission = shedder.admit({ user, batch: { nonce, requests } as Input<'batch'>['batch'] }, address)
    return 'charge' in admission && charges.push(admission.charge) > 0
  }
  return {
    offer,
    countAdmitted: (address?: string) => Array.from({ length: 1000 }).filter(() => offer(address)).length,
    drain: () => charges.splice(0).forEach((charge) => void shedder.release(charge)),
    executed(times: number[], address?: string): void {
      for (const ms of times) {
        const user = `user ${made++}`
        costs.arrived(user, address ?? newAddress())
        costs.record([[user, { requests: 1, ms }]])
        shedder.ledgerClosed()
      }
    }
  }
}

it.each([
  [1, 70],
  [1 / 4, 18]
])("admits a queue's length of waiting to a node with the share %f, and as much again afterwards", (share, count) => {
  const { executed, countAdmitted, drain } = start(share)
  executed([100, 100, 100])
  expect(countAdmitted()).toBe(count)
  drain()
  expect(countAdmitted()).toBe(count)
})

it('counts a burst that came before its cost was known, for as long as that cost holds', () => {
  const { executed, countAdmitted, drain } = start()
  expect(countAdmitted()).toBe(1000)
  executed([100, 100, 100])
  expect(countAdmitted()).toBe(0)
  executed([0])
  expect(countAdmitted()).toBe(0)
  executed(Array(6).fill(0))
  expect(countAdmitted()).toBe(1000)
  executed([100, 100, 100])
  drain()
  expect(countAdmitted()).toBe(70)
})

it('keeps room for others beside such a burst from one address', () => {
  const { executed, countAdmitted } = start()
  countAdmitted('10.9.9.9')
  executed([100, 100, 100])
  expect([countAdmitted('10.9.9.9'), countAdmitted()]).toEqual([0, 14])
})

it('refuses nobody because of a single slow request', () => {
  const { executed, countAdmitted } = start()
  executed([1, 1, 20_000], '10.9.9.9')
  expect(countAdmitted('10.9.9.9')).toBe(1000)
})

it('keeps room for others beside one address, even beside its huge batch', () => {
  const { executed, countAdmitted, offer, drain } = start()
  executed([100, 100, 100])
  expect([countAdmitted('10.9.9.9'), countAdmitted()]).toEqual([56, 14])
  drain()
  expect([offer('10.9.9.9', 'big', '00', 1024), offer('10.9.9.9'), offer()]).toEqual([true, false, true])
})

it('does not refuse quick requests while slow ones fill their queue', () => {
  const { executed, countAdmitted } = start()
  executed([2000, 2000, 2000], '10.9.9.9')
  executed([1, 1, 1])
  expect([countAdmitted('10.9.9.9'), countAdmitted()]).toEqual([3, 1000])
})

it("lets no later batch of a user overtake a refused one, unless the user's client has given up", () => {
  const { executed, countAdmitted, offer, drain } = start()
  const send = (user: string, nonce: string) => offer('10.9.9.9', user, nonce)
  executed([100, 100, 100])
  countAdmitted()
  expect([send('ann', '01'), send('bob', '01')]).toEqual([false, false])
  drain()
  expect([send('ann', '02'), send('ann', '01'), send('ann', '02')]).toEqual([false, true, true])
  vi.advanceTimersByTime(3000)
  expect(send('bob', '02')).toBe(true)
})
