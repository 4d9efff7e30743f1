import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { ConfigApproval, ConsensusConfig } from '../../../../src/base/model/index.ts'
import { BRISK_MS, Pacemaker } from '../../../../src/engine/replication/pacemaker.ts'
import type { NonVotingReason } from '../../../../src/network/index.ts'

const BRISK_LEDGERS = BRISK_MS / 1000

function peer(publicKey: string, inUnl: boolean) {
  return { publicKey, inUnl, connected: true, isResponsive: true, nonVotingReasons: [] as NonVotingReason[], seq: 7 }
}

/** A validator whose ledgers close as soon as it asks for them. */
function start(roundtimeMs = 45_000) {
  let ledgers = 0
  const peers = [peer('validator', true)]
  const node = {
    chain: { agreed: { roundtimeMs, minRoundtimeMs: 0 } as ConsensusConfig },
    driver: { mayVote: true, decidingMs: null as number | null, tip: { seq: 7 }, inputsWaiting: () => close() },
    closes: { silenceMs: 1000, oldestSynced: (seq: number) => seq },
    network: { peers: () => peers },
    approvals: { own: [] as ConfigApproval[] },
    invited: () => ['candidate'],
    executor: { hasUnagreedIdleEffect: false },
    backlog: { isExecuting: false },
    forwarding: { inbox: { hasSeenExpiry: false }, forwarder: { noteQuietSecond: vi.fn() } },
    signal: new AbortController().signal
  }
  const pacemaker = new Pacemaker(node)
  function close(config: ConsensusConfig | null = null): void {
    ledgers++
    node.forwarding.inbox.hasSeenExpiry = false
    pacemaker.ledgerClosed({ config })
  }
  /** Counts the ledgers that it asks for in the next minute. */
  function minute(): number {
    ledgers = 0
    vi.advanceTimersByTime(60_000)
    return ledgers
  }
  pacemaker.start()
  return { ...node, peers, validator: peers[0]!, close, minute, atStart: minute() }
}

beforeEach(() => vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] }))
afterEach(() => vi.useRealTimers())

it('asks for ledgers after the start, and then for none', () => {
  const { atStart, minute } = start()
  expect([atStart, minute()]).toEqual([BRISK_LEDGERS, 0])
})

it('leaves a network with a short round time alone', () => {
  const { atStart, forwarding } = start(1000)
  expect(atStart).toBe(0)
  expect(forwarding.forwarder.noteQuietSecond).not.toHaveBeenCalled()
})

it.each<[string, (node: ReturnType<typeof start>) => unknown]>([
  ['an approval', ({ approvals }) => approvals.own.push({ kind: 'add-validator', key: 'new' })],
  ['a new config', ({ close, chain }) => close(chain.agreed)],
  ['a dead validator', ({ validator }) => Object.assign(validator, { connected: false })],
  ['a frozen validator', ({ validator }) => Object.assign(validator, { isResponsive: false })],
  ['a validator without the state', ({ validator }) => validator.nonVotingReasons.push('no-state')],
  ['a new observer', ({ peers }) => peers.push(peer('observer', false))]
])('asks for some ledgers after %s, however long that lasts', (_, change) => {
  const node = start()
  change(node)
  expect(node.minute()).toBeGreaterThanOrEqual(BRISK_LEDGERS - 1)
  expect(node.minute()).toBe(0)
})

it('asks again when a joining node has caught up', () => {
  const { peers, minute } = start()
  const joining = { ...peer('observer', false), seq: 1 }
  peers.push(joining)
  expect([minute(), minute()]).toEqual([BRISK_LEDGERS, 0])
  joining.seq = 7
  expect(minute()).toBe(BRISK_LEDGERS)
})

it('does not take the peers for late while it stores a ledger', () => {
  const { driver, minute } = start()
  driver.tip.seq++
  expect(minute()).toBe(0)
})

it('keeps asking while a validator abstains', () => {
  const { validator, minute } = start()
  validator.nonVotingReasons = ['history-incomplete']
  expect([minute(), minute()]).toEqual([60, 60])
})

it('does not let observers keep the network busy', () => {
  const { peers, minute } = start()
  const ledgers = Array.from({ length: 30 }, (_, index) => {
    peers[1] = { ...peer(`observer ${index}`, false), nonVotingReasons: ['journal-lost'] }
    return minute()
  })
  expect(ledgers.slice(16)).toEqual(Array(14).fill(0))
  peers[2] = peer('candidate', false)
  expect(minute(), 'they cannot use up the ledgers that a future validator needs').toBeGreaterThan(0)
  peers[2] = { ...peer('candidate', false), nonVotingReasons: ['backlog'], seq: 1 }
  expect(minute(), 'ledgers would only add to its backlog').toBe(0)
})

it('has the effects of idle ledgers agreed, unless every ledger has some', () => {
  const { executor, close, minute } = start()
  executor.hasUnagreedIdleEffect = true
  expect(minute()).toBe(3)
  close()
  expect(minute()).toBe(0)
  executor.hasUnagreedIdleEffect = false
  close()
  executor.hasUnagreedIdleEffect = true
  expect(minute()).toBe(3)
})

it('asks for the one ledger that proves an expiry', () => {
  const { forwarding, minute } = start()
  forwarding.inbox.hasSeenExpiry = true
  expect(minute()).toBe(1)
})

it('adds nothing to a ledger that is under way', () => {
  const { validator, driver, minute } = start()
  validator.nonVotingReasons = ['history-incomplete']
  driver.decidingMs = 5
  expect(minute()).toBe(0)
})
