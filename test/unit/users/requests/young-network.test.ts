import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { Ledger } from '../../../../src/base/model/index.js'
import { WIRE, wireOf } from '../../../../src/base/model/wire.js'
import { WireUpgrade } from '../../../../src/governance/wire-upgrade.js'
import type { PeerInfo } from '../../../../src/network/index.js'
import { HELD_LIMITS, YoungNetwork } from '../../../../src/users/requests/service/young-network.js'
import type { Outcome, Submission } from '../../../../src/users/requests/types.js'
import { makeConfig } from '../../consensus/helpers.js'

/** @param peerVersion that of the other validator, or null if it is not connected */
function rig(peerVersion: number | null, seq = 0) {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const chain = { agreed: { ...makeConfig(1), unl: ['self', 'peer'] }, isValidator: () => true }
  const wire = new WireUpgrade(chain, 'self', pino({ level: 'silent' }), seq)
  wire.connect({ dropOutdated: () => {}, peer: () => ({ wireVersion: peerVersion }) as PeerInfo })
  const passed: string[] = []
  const submit = async ({ user }: Submission) => {
    passed.push(`${user} at ${wireOf(chain.agreed)}`)
    return {} as Outcome
  }
  const [engine, stop] = [{ requestLedger: vi.fn() }, new AbortController()]
  const young = new YoungNetwork({ requests: { submit }, chain, wire, engine, signal: stop.signal })
  const send = (user: string, bytes = 1) => void young.submit({ user, content: { length: bytes } } as Submission)
  const close = (wireVersion?: number) => {
    if (wireVersion !== undefined) chain.agreed = { ...chain.agreed, wireVersion }
    wire.ledgerClosed({ header: { seq: ++seq }, config: null } as Ledger)
    young.ledgerClosed()
  }
  return { wire, engine, stop, passed, send, close }
}

it.each([WIRE.newest, null])('holds requests in order until a new network takes them (peer: %s)', (version) => {
  const { wire, engine, passed, send, close } = rig(version)
  expect(wire.willReachSoon(WIRE.requestBatches)).toBe(version !== null)
  send('a')
  close()
  send('b')
  expect(passed).toEqual([])
  expect(engine.requestLedger).toHaveBeenCalled()
  close(WIRE.newest)
  send('c')
  expect(passed).toEqual(['a', 'b', 'c'].map((user) => `${user} at ${WIRE.newest}`))
})

it.each([
  ['an older release votes', 5, 0],
  ['a validator has long been missing', null, 100]
])('holds nothing where %s', (_, version, seq) => {
  const { wire, passed, send } = rig(version, seq)
  send('a')
  expect([passed, wire.willReachSoon(WIRE.requestBatches)]).toEqual([['a at 2'], false])
})

it('holds only so much, only so long, and not beyond a stop', () => {
  const { stop, passed, send } = rig(null)
  send('a', HELD_LIMITS.bytes)
  send('b')
  expect(passed).toEqual(['b at 2'])
  vi.advanceTimersByTime(HELD_LIMITS.ms)
  send('c')
  expect(passed).toEqual(['b at 2', 'a at 2'])
  stop.abort()
  expect(passed).toHaveLength(3)
})
