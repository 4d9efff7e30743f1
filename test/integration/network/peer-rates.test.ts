import { describe, expect, it } from 'vitest'
import { PeerRates, PeerTimes } from '../../../src/base/util/rates/peer-rates.ts'
import { DEFAULT_LIMITS } from '../../../src/network/index.ts'
import { collectionSizes } from '../../helpers/collection-sizes.ts'

const keyOf = (index: number): string => index.toString(16).padStart(64, '0')

describe('the request rates of peers', () => {
  it('let a burst through, then as many as the rate says, of each peer', () => {
    let nowMs = 0
    const rates = new PeerRates({ perSecond: 2, burst: 3 }, 10, () => nowMs)
    const takeAll = (peer: number): number => {
      let taken = 0
      while (rates.take(keyOf(peer))) taken += 1
      return taken
    }
    expect([takeAll(1), takeAll(2), takeAll(1)]).toEqual([3, 3, 0])
    nowMs += 1000
    expect([takeAll(1), takeAll(2)]).toEqual([2, 2])
    nowMs += 1_000_000
    expect(takeAll(1)).toBe(3)
  })

  it('of a hundred thousand keys are remembered for as many as the limit says', { timeout: 60_000 }, () => {
    const { maxKnownPeers } = DEFAULT_LIMITS
    const rates = new PeerRates({ perSecond: 1, burst: 1 }, maxKnownPeers, () => 0)
    for (let index = 0; index < 100_000; index++) expect(rates.take(keyOf(index))).toBe(true)
    expect(collectionSizes(rates)['PeerRates.buckets']).toBe(maxKnownPeers)
  })

  it('forget the peer that has not asked for longest, not one that asks in vain', () => {
    const rates = new PeerRates({ perSecond: 1, burst: 1 }, 3, () => 0)
    for (const peer of [1, 2, 3]) expect(rates.take(keyOf(peer))).toBe(true)
    // It has nothing left, and is now the last that asked.
    expect(rates.take(keyOf(1))).toBe(false)
    expect(rates.take(keyOf(4))).toBe(true)
    expect(rates.take(keyOf(1))).toBe(false)
    expect(rates.take(keyOf(2))).toBe(true)
    expect(collectionSizes(rates)['PeerRates.buckets']).toBe(3)
  })
})

describe('the time of peers', () => {
  /** One second in which each takes so much, ms; resolves with how long the last one then has to wait. */
  const pass = (times: PeerTimes, clock: { nowMs: number }, took: number[]): number => {
    for (let step = 0; step < 10; step++) {
      for (const [peer, ms] of took.entries()) times.of(keyOf(peer)).spend(ms / 10)
      clock.nowMs += 100
    }
    return times.of(keyOf(took.length - 1)).spend(0)
  }
  const make = (): [PeerTimes, { nowMs: number }] => {
    const clock = { nowMs: 0 }
    return [new PeerTimes({ most: 0.2, least: 0.05 }, 100, 10, () => clock.nowMs), clock]
  }

  it('grows with what the others take: who does as they do does not wait', () => {
    const [times, clock] = make()
    for (let second = 0; second < 30; second++) expect(pass(times, clock, [100, 120, 140, 110])).toBe(0)
  })

  it('is little for one that takes much more than the others', () => {
    const [times, clock] = make()
    // One that is down says nothing about the others.
    times.of(keyOf(9)).spend(50)
    for (let second = 0; second < 30; second++) pass(times, clock, [5, 8, 10, 100])
    expect(times.of(keyOf(3)).spend(0)).toBeGreaterThan(1000)
    expect(times.of(keyOf(2)).spend(0)).toBe(0)
  })

  it('is never more than the most', () => {
    const [times, clock] = make()
    for (let second = 0; second < 30; second++) pass(times, clock, [300, 300, 300])
    expect(times.of(keyOf(0)).spend(0)).toBeGreaterThan(1000)
  })
})
