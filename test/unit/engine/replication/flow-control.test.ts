import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { FlowControl } from '../../../../src/engine/replication/flow-control.ts'

const HOUR_MS = 3_600_000
const LAGGARD = 'laggard'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

interface Setting {
  honest?: number
  ledgerMs?: number
  /** Whether the laggard reports a backlog to this honest validator now. */
  tells?: (index: number, seq: number, nowMs: number) => boolean
  role?: 'validator' | 'invited' | 'stranger'
  isResponsive?: boolean
  /** For how long it has been connected. The default is an hour. */
  connectedMs?: (nowMs: number) => number
  /** It proposes this long after the others have executed. */
  proposesAfterMs?: number
}

/** A network in which each ledger needs the proposals of all honest validators. */
function open({ honest = 3, ledgerMs = 2000, tells = () => true, role = 'validator', ...laggard }: Setting) {
  const keys = Array.from({ length: honest }, (_, index) => `honest ${index}`)
  const startMs = performance.now()
  let seq = 0
  const nodes = keys.map(
    (publicKey, index) =>
      new FlowControl({
        publicKey,
        chain: { agreed: { unl: role === 'validator' ? [...keys, LAGGARD] : keys } },
        network: {
          peer: (key) => ({
            isResponsive: laggard.isResponsive ?? true,
            connectedSince: Date.now() - (laggard.connectedMs?.(performance.now() - startMs) ?? HOUR_MS),
            nonVotingReasons: key === LAGGARD && tells(index, seq, performance.now() - startMs) ? ['backlog'] : []
          })
        },
        invited: () => (role === 'invited' ? [LAGGARD] : []),
        onPause: () => {},
        signal: new AbortController().signal
      })
  )
  const propose = (key: string, forSeq: number): void => {
    for (const node of nodes) node.ready(key, forSeq)
  }
  /** Returns the share of the throughput that is kept. */
  const run = (forMs: number): number => {
    const [fromMs, fromSeq] = [performance.now(), seq]
    while (performance.now() < fromMs + forMs) {
      const next = ++seq + 1
      for (const node of nodes) node.ledgerClosed({} as Ledger, performance.now())
      vi.advanceTimersByTime(ledgerMs)
      if (laggard.proposesAfterMs !== undefined) setTimeout(() => propose(LAGGARD, next), laggard.proposesAfterMs)
      const resumed: string[] = []
      for (const [index, node] of nodes.entries()) node.admit(next, () => resumed.push(keys[index] as string))
      for (let proposed = 0; proposed < honest;) {
        if (proposed < resumed.length) propose(resumed[proposed++] as string, next)
        else vi.advanceTimersToNextTimer()
      }
    }
    return ((seq - fromSeq) * ledgerMs) / (performance.now() - fromMs)
  }
  return { run, nodes }
}

it.for([20, 2000])('leaves 2/7 of the time to a validator that catches up, with ledgers of %i ms', (ledgerMs) => {
  expect(open({ ledgerMs }).run(60_000)).toBeCloseTo(5 / 7, 2)
})

it('pauses for at least 125 ms for a validator that returns, but only for 30 s', () => {
  const { run } = open({ ledgerMs: 20, connectedMs: (nowMs) => nowMs })
  expect(run(30_000)).toBeCloseTo(20 / 145, 2)
  expect(run(30_000)).toBeCloseTo(5 / 7, 2)
  expect(open({ ledgerMs: 2000, connectedMs: () => 0 }).run(30_000)).toBeCloseTo(5 / 7, 2)
})

it.for([5, 20, 100, 300])(
  'delays a request, which spans two ledgers of %i ms, by a quarter second at most',
  (ledgerMs) => {
    const pauseMs = ledgerMs / open({ ledgerMs, connectedMs: () => 0 }).run(10_000) - ledgerMs
    expect(Math.round(2 * pauseMs)).toBeLessThanOrEqual(250)
  }
)

it('pauses for at most 1.5 s', () => {
  expect(open({ ledgerMs: 13_500 }).run(60_000)).toBeCloseTo(0.9, 2)
})

it('helps an invited node alike', () => {
  expect(open({ role: 'invited' }).run(60_000)).toBeCloseTo(5 / 7, 2)
})

it.for<[string, Setting]>([
  ['a healthy network', { tells: () => false }],
  ['a stranger', { role: 'stranger' }],
  ['a validator that has frozen since its report', { isResponsive: false }],
  ['a validator that has proposed since its report', { proposesAfterMs: 0 }]
])('loses no time to %s', ([, setting]) => {
  expect(open(setting).run(60_000)).toBe(1)
})

it('helps for seven minutes, and again after a rest', () => {
  let isBehind = true
  const { run, nodes } = open({ tells: () => isBehind })
  expect(run(420_000)).toBeLessThan(0.72)
  run(60_000)
  expect(run(600_000)).toBeGreaterThan(0.98)
  expect(nodes[0]?.isExhausted(LAGGARD)).toBe(true)
  isBehind = false
  run(HOUR_MS)
  isBehind = true
  expect(run(120_000)).toBeLessThan(0.72)
})

it('any number of liars who take turns cost less than a tenth of an hour', () => {
  const invited = Array.from({ length: 30 }, (_, index) => `invited ${index}`)
  const startMs = performance.now()
  const liar = () => invited[Math.floor((invited.length * (performance.now() - startMs)) / HOUR_MS)]
  const node = new FlowControl({
    publicKey: 'honest',
    chain: { agreed: { unl: ['honest'] } },
    network: {
      peer: (key) => ({ isResponsive: true, connectedSince: 0, nonVotingReasons: key === liar() ? ['backlog'] : [] })
    },
    invited: () => invited,
    onPause: () => {},
    signal: new AbortController().signal
  })
  for (let seq = 1; performance.now() < startMs + HOUR_MS; seq++) {
    node.ledgerClosed({} as Ledger, performance.now())
    vi.advanceTimersByTime(2000)
    node.admit(seq, () => {})
    vi.runAllTimers()
  }
  expect(node.pausedMs / HOUR_MS).toBeGreaterThan(0.05)
  expect(node.pausedMs / HOUR_MS).toBeLessThan(0.1)
})

const LIES: [string, (honest: number) => NonNullable<Setting['tells']>][] = [
  ['to all', () => () => true],
  ['to all, in every other minute', () => (_, __, nowMs) => Math.floor(nowMs / 60_000) % 2 === 0],
  ['to another one in each ledger', (honest) => (index, seq) => index === seq % honest],
  ['to one after another', (honest) => (index, _, nowMs) => index === Math.floor((honest * nowMs) / HOUR_MS) % honest],
  ['to all but one', (honest) => (index, seq) => index !== seq % honest]
]

it.for(LIES)('a validator that lies %s costs less than a twentieth of any hour', ([, lie]) => {
  for (const honest of [3, 6]) {
    const { run } = open({ honest, tells: lie(honest) })
    const [first, second] = [run(HOUR_MS), run(HOUR_MS)]
    expect(first).toBeGreaterThan(0.95)
    expect(first).toBeLessThan(0.99)
    expect(second).toBeGreaterThan(0.98)
  }
})

it.for<[string, Setting]>([
  ['to all', {}],
  ['to another one in each second', { tells: (index, _, nowMs) => index === Math.floor(nowMs / 1000) % 3 }],
  ['to all, and proposes just before each pause would end', { proposesAfterMs: 124 }]
])('a validator that keeps reconnecting to look like one that returns, and lies %s, gains nothing by it', ([, lie]) => {
  const { run } = open({ ledgerMs: 120, connectedMs: () => 0, ...lie })
  const kept = [run(HOUR_MS / 60), run((59 * HOUR_MS) / 60)] as const
  expect(kept[0]).toBeLessThan(0.6)
  expect((kept[0] + 59 * kept[1]) / 60).toBeGreaterThan(0.95)
})
