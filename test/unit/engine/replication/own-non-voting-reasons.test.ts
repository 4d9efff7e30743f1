import { expect, it, onTestFinished, vi } from 'vitest'
import {
  announceNonVotingReasons,
  findNonVotingReasons
} from '../../../../src/engine/replication/own-non-voting-reasons.ts'
import type { NonVotingReason } from '../../../../src/network/index.ts'

const HEALTHY = {
  abstentionCauses: [],
  awaitedObservers: [],
  diverged: null,
  lag: null,
  isValidator: true,
  isInAgreement: false,
  failureStreak: null,
  stateRepair: { copy: null, copyFailure: null, isDisturbed: false }
}
const lag = { ms: 600, activity: 'executing', isGaining: null, leftMs: null } as const

it('names a missing state, a missing program and a backlog', () => {
  expect(findNonVotingReasons(HEALTHY, true, 'full')).toEqual([])
  expect(findNonVotingReasons(HEALTHY, false, 'full')).toEqual(['no-program'])
  expect(findNonVotingReasons({ ...HEALTHY, diverged: 'words', lag }, true, 'full')).toEqual(['no-state', 'backlog'])
})

it('a node reports a backlog, for which the others pause, only if it can work it off', () => {
  type Facts = Parameters<typeof findNonVotingReasons>[0]
  const lastOf = (facts: Partial<Facts>, hasProgram = true) =>
    findNonVotingReasons({ ...HEALTHY, lag, ...facts }, hasProgram, 'full').at(-1)
  const failureStreak = { count: 2, firstSeq: 5, lastSeq: 6, reason: 'the contract could not be started' }
  const failedCopy = { ...HEALTHY.stateRepair, copyFailure: new Error('no peer has the state') }
  const nextCopy = { ...failedCopy, copy: { running: true } as Facts['stateRepair']['copy'] }

  expect(lastOf({}, false)).toBe('cannot-execute')
  expect(lastOf({ stateRepair: { ...HEALTHY.stateRepair, isDisturbed: true } })).toBe('cannot-execute')
  expect(lastOf({ failureStreak })).toBe('cannot-execute')
  expect(lastOf({ failureStreak, isInAgreement: true })).toBe('backlog')
  expect(lastOf({ diverged: 'words', stateRepair: failedCopy })).toBe('cannot-execute')
  expect(lastOf({ diverged: 'words', stateRepair: nextCopy })).toBe('backlog')
  expect(lastOf({ stateRepair: failedCopy })).toBe('backlog')
})

it('an observer is not ready while it has the history that release 0.12 gave it', () => {
  const observer = { ...HEALTHY, isValidator: false, isInAgreement: true }
  expect(findNonVotingReasons(observer, true, 5000)).toEqual(['observer-history'])
  for (const chosen of [6000, '30d'] as const) expect(findNonVotingReasons(observer, true, chosen)).toEqual([])
  expect(findNonVotingReasons(HEALTHY, true, 5000)).toEqual([])
})

it('an observer counts as unable to vote until it has computed an agreed result', () => {
  const observer = { ...HEALTHY, isValidator: false }
  expect(findNonVotingReasons(observer, true, 'full')).toEqual(['unconfirmed'])
  expect(findNonVotingReasons({ ...observer, isInAgreement: true }, true, 'full')).toEqual([])
})

it('a node notifies its peers when its reasons for not voting change, though no ledger closes', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const status = { nonVotingReasons: [] as NonVotingReason[] }
  const [network, stop] = [{ updateSelf: vi.fn() }, new AbortController()]
  announceNonVotingReasons(status, network, stop.signal)
  vi.advanceTimersToNextTimer()
  expect(network.updateSelf).not.toHaveBeenCalled()
  status.nonVotingReasons = ['no-state']
  vi.advanceTimersToNextTimer().advanceTimersToNextTimer()
  expect(network.updateSelf).toHaveBeenCalledOnce()
  stop.abort()
  expect(vi.getTimerCount()).toBe(0)
})
