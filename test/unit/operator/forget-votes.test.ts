import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { PeerInfo } from '../../../src/network/index.ts'
import { forgetVotes } from '../../../src/operator/forget-votes.ts'

const TIP = 10

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Asks the validator `a` of a restored network of four. A peer is connected, and has the same ledger, unless changed. */
function ask(changes: Record<string, Partial<PeerInfo>>, force = false) {
  const peer = (publicKey: string) => ({
    publicKey,
    connected: true,
    isResponsive: true,
    seq: TIP,
    nonVotingReasons: ['journal-lost'],
    ...changes[publicKey]
  })
  const status = { isValidator: true, isHeldByLostVotes: true, awaitedObservers: [], isCatchingUp: false, quorum: 3 }
  const engine = { status, forgetVotes: vi.fn() }
  const node = {
    publicKey: 'a',
    engine,
    chain: { agreed: { unl: ['a', 'b', 'c', 'd'] } },
    ledgers: { tip: () => ({ seq: TIP }) },
    network: { peer, peers: () => ['b', 'c', 'd', 'observer'].map(peer) }
  }
  const { outcome } = forgetVotes(node as unknown as Parameters<typeof forgetVotes>[0], force)
  // A restart would cut the answer off.
  expect(engine.forgetVotes).not.toHaveBeenCalled()
  vi.runAllTimers()
  expect(engine.forgetVotes).toHaveBeenCalledTimes(outcome === 'forgets' ? 1 : 0)
  return outcome
}

const LOST = { connected: false, isResponsive: false, seq: null }
const WAITING: Partial<PeerInfo> = { nonVotingReasons: ['journal-lost', 'awaits-observers'] }

it('forgets once all validators are here without a later ledger', () => {
  expect([ask({}), ask({ b: { seq: TIP - 1 } })]).toEqual(['forgets', 'forgets'])
})

it.each([
  ['a missing validator', LOST],
  ["another validator's observers", WAITING]
])('waits for %s, unless it is forced', (_, d) => {
  expect([ask({ d }), ask({ d }, true)]).toEqual(['waits', 'forgets'])
})

it.each(['b', 'observer'])('never gives up the later ledgers of a connected node: %s', (key) => {
  const ahead = { [key]: { seq: TIP + 1 } }
  expect([ask(ahead), ask({ ...ahead, d: LOST }, true)]).toEqual(['waits', 'waits'])
})
