import { expect, it, onTestFinished, vi } from 'vitest'
import {
  announceNonVotingReasons,
  findNonVotingReasons
} from '../../../../src/engine/replication/own-non-voting-reasons.js'
import type { NonVotingReason } from '../../../../src/network/index.js'

const HEALTHY = {
  abstentionCauses: [],
  awaitedObservers: [],
  diverged: null,
  lag: null,
  isValidator: true,
  isInAgreement: false
}

it('names a missing state, a missing program and a backlog', () => {
  const lag = { ms: 600, activity: 'executing', isGaining: null, leftMs: null } as const
  expect(findNonVotingReasons(HEALTHY, true, 'full')).toEqual([])
  expect(findNonVotingReasons({ ...HEALTHY, diverged: 'words', lag }, false, 'full')).toEqual([
    'no-state',
    'no-program',
    'backlog'
  ])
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
