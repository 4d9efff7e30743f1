import { expect, it, onTestFinished, vi } from 'vitest'
import { Liveness, type LivenessParts } from '../../../src/network/dialing/liveness.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import { fakeParts } from './helpers.ts'

it('reports missing validators once no further one connects, however often a known one returns', () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const connected = new Map<string, Peer>()
  const parts = fakeParts<LivenessParts>(
    { validators: () => ['a', 'b', 'absent'] },
    { peers: { keys: () => [...connected.keys()], get: (key) => connected.get(key) } }
  )
  const liveness = new Liveness(parts)
  const reports = ['a', 'b', 'b'].map((publicKey) => {
    const peer = { publicKey, ready: true, latencyMs: 0, lastHeardMs: performance.now() } as Peer
    connected.set(publicKey, peer)
    parts.peers.events.emit('connect', peer)
    vi.advanceTimersByTime(1000)
    liveness.check()
    return liveness.unreached
  })
  expect(reports).toEqual([[], [], ['absent']])
})
