import { expect, test } from 'vitest'
import { Random } from '../random.ts'
import { drawWholeProfile, fitWhole } from './profile.ts'

const drawn = Array.from({ length: 200 }, (_, seed) => drawWholeProfile(new Random(seed)))

test('a liar that an override adds leaves no validator spare for faults of disks and executions', () => {
  for (const profile of drawn) {
    const { flipRate, damageRate, lossOnDiskRate, flaky } = fitWhole(profile, { n: 4, threshold: 67, byzantine: 1 })
    expect([flipRate, damageRate, lossOnDiskRate, flaky % 4]).toEqual([0, 0, 0, 0])
  }
})

test('other overrides leave the drawn faults as they are', () => {
  for (const profile of drawn) expect(fitWhole(profile, { byzantine: 0, users: 1 })).toBe(profile)
})
