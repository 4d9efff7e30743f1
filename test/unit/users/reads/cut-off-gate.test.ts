import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { CutOffGate } from '../../../../src/users/reads/service/cut-off-gate.ts'
import type { CutOff } from '../../../../src/users/reads/types.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it('lets reads wait while an outage is young, and refuses them once it has lasted', () => {
  let cutOff: CutOff | null = { seq: 7, ageMs: 44_500, reason: 'alone' }
  const wake = vi.fn()
  const gate = new CutOffGate(() => cutOff, wake)
  const refusal = expect.stringContaining('cut off from its network, and its data may be 45 s old')
  expect([gate.checkLasting(), gate.check()]).toEqual([null, refusal])
  vi.advanceTimersByTime(9999)
  expect([wake.mock.calls.length, gate.checkLasting()]).toEqual([1, null])
  vi.advanceTimersByTime(1)
  expect(gate.checkLasting()).toEqual(refusal)
  // The node catches up, or has been back while nobody read.
  cutOff = { ...cutOff, seq: 8 }
  expect([gate.checkLasting(), gate.check()]).toEqual([null, refusal])
  cutOff = null
  vi.advanceTimersByTime(10_000)
  expect([gate.checkLasting(), gate.check()]).toEqual([null, null])
})
