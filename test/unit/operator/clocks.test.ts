import { describe, expect, it } from 'vitest'
import { NetworkClock } from '../../../src/engine/replication/network-clock.ts'
import { examineClock } from '../../../src/operator/diagnosis/clock.ts'

const HOUR = 3_600_000

describe('the time by which users are served', () => {
  it.each<[string, ('self' | number | null)[], number | null]>([
    ['a fast observer follows its validator', [-HOUR], -HOUR],
    ['a slow validator follows the others', ['self', HOUR, HOUR + 5, HOUR + 9], HOUR],
    ['of two validators the slower counts, as in a ledger', ['self', HOUR], 0],
    ['a small offset changes nothing', [9000], 0],
    ['one fast clock in a bare quorum changes nothing', ['self', 3, HOUR, null], 0],
    ['one slow clock in a bare quorum changes nothing', ['self', 3, -HOUR, null], 0],
    ['less than a quorum is not believed', [-HOUR, -HOUR, null, null], null]
  ])('%s', (_, offsets, correctionMs) => {
    const unl = offsets.map((each, index) => (each === 'self' ? each : String(index)))
    const clock = new NetworkClock({ agreed: { unl, threshold: 67 } }, 'self')
    clock.connect({ peer: (key) => ({ clockOffsetMs: offsets[Number(key)] as number | null }) })
    const beforeMs = Date.now()
    const ownMs = clock.now() - (correctionMs ?? 0)
    expect(clock.correctionMs).toBe(correctionMs)
    expect(beforeMs <= ownMs && ownMs <= Date.now()).toBe(true)
  })
})

describe('the blame for a wrong clock', () => {
  const peers = (inUnl: boolean, ...offsets: number[]) =>
    offsets.map((clockOffsetMs, index) => ({ publicKey: `peer ${index}`, inUnl, clockOffsetMs, latencyMs: 1 }))

  it.each([HOUR, -HOUR])('goes to the one of two peers that is %d ms off', (ms) => {
    expect(examineClock(peers(true, 2, ms), true, 0)).toMatchObject([
      { code: 'peer-clock-wrong', subject: 'peer 1', state: 'warning' }
    ])
  })

  it('goes to this machine if it is outvoted, which breaks requests only without a correction', () => {
    const found = expect.stringContaining('ahead of')
    expect(examineClock(peers(true, -HOUR, -HOUR), true, -HOUR)).toMatchObject([
      { code: 'clock-wrong', state: 'problem', breaks: [], found }
    ])
    expect(examineClock(peers(true, -HOUR, -HOUR), true, null)).toMatchObject([{ breaks: ['requests'] }])
  })

  it('is left open between two validators', () => {
    expect(examineClock(peers(true, HOUR), true, 0)[0]?.advice).toContain('on both machines')
  })

  it('cannot be shifted by a crowd of observers', () => {
    expect(examineClock([...peers(true, 0, 0), ...peers(false, HOUR, HOUR, HOUR, HOUR)], true, 0)).toMatchObject([
      { state: 'ok' }
    ])
  })
})
