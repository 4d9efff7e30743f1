import { describe, expect, it } from 'vitest'
import { LIMITS } from '../../../../src/base/codec/index.ts'
import { chooseBase } from '../../../../src/governance/join/join-services.ts'
import { KEPT_FOR_OTHERS } from '../../../../src/storage/ledger/index.ts'

const WINDOW = LIMITS.forwardLedgers

describe('the ledger that a new node begins after', () => {
  it('is the first one while the network is young, and when all are wanted', () => {
    for (const tip of [0, 1, WINDOW]) expect(chooseBase(1, tip, 1)).toBe(0)
    expect(chooseBase(1, 5000, 5000)).toBe(0)
    expect(chooseBase(1, 5000, 10_000)).toBe(0)
  })

  it('is as far back as wanted while that is kept', () => {
    expect(chooseBase(1, 5000, 1000)).toBe(4000)
    expect(chooseBase(1001, 5000, 1000)).toBe(4000)
  })

  it('has all ledgers after it that a validator must know to vote', () => {
    for (const first of [1, 2, 500, 1001 - WINDOW])
      for (const wanted of [0, 1, WINDOW, 300, 1000]) {
        const base = chooseBase(first, 1000, wanted)
        expect(1000 - base).toBeGreaterThanOrEqual(WINDOW)
        expect(base).toBeGreaterThanOrEqual(first - 1)
      }
  })

  it('is still kept when as many ledgers have closed again as it has after it', () => {
    const first = 1000 - KEPT_FOR_OTHERS + 1
    for (const wanted of [0, WINDOW, 5000])
      expect(chooseBase(first, 1000, wanted)).toBeGreaterThanOrEqual(first - 1 + WINDOW)
  })

  it('is not told by a node that knows too few ledgers itself', () => {
    expect(() => chooseBase(1002 - WINDOW, 1000, 1000)).toThrow(/too few ledgers itself/)
  })
})
