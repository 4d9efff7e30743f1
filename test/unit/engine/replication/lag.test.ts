import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { Backlog } from '../../../../src/engine/replication/execution/backlog.ts'
import { examineLag } from '../../../../src/operator/diagnosis/lag.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** A node that starts `missed` ledgers behind a network, and gets each later one after `delayMs`. */
function open(periodMs: number, missed: number, delayMs = 0) {
  const firstMs = Date.now() - missed * periodMs - delayMs
  const ledgerOf = (seq: number) =>
    ({ header: { seq, timeMs: firstMs + seq * periodMs, result: {} }, inputs: [{}] }) as Ledger
  const network = { target: missed, isAhead: false, timeIfAhead: () => (network.isAhead ? Date.now() : null) }
  const backlog = new Backlog(network, new AbortController().signal)
  backlog.startAt(1, 0, { nextMs: firstMs, newestMs: firstMs })
  const arrive = () => backlog.add(ledgerOf(backlog.newest + 1))
  for (let count = 0; count < missed; count++) arrive()
  const closing = setInterval(arrive, periodMs)
  const execute = (ms: number): void => {
    while (backlog.size === 0) vi.advanceTimersToNextTimer()
    const seq = backlog.next as number
    backlog.take(seq)
    backlog.began(ledgerOf(seq))
    vi.advanceTimersByTime(ms)
    backlog.executed(seq)
  }
  return { backlog, network, closing, ledgerOf, execute, lag: () => backlog.describeLag(null) }
}

it.for([20, 2000, 30_000])('measures 30 s as 30 s, with ledgers of %i ms', (periodMs) => {
  const { lag } = open(periodMs, 30_000 / periodMs + 1)
  expect(lag()).toEqual({ ms: 30_000, activity: 'executing', isGaining: null, leftMs: null })
})

it.for([0, 3000])('a node that keeps up is never behind, with long executions and a delay of %i ms', (delayMs) => {
  const { execute, lag } = open(5000, 0, delayMs)
  // The first execution after a restart may have to start the program.
  execute(100)
  for (let count = 0; count < 20; count++) {
    execute(count % 4 === 0 ? 5100 : 4500)
    expect(lag()).toBeNull()
  }
})

it('a restarted node that has missed nothing is behind while its program takes long to start', () => {
  const { backlog, lag } = open(20_000, 0)
  while (backlog.size === 0) vi.advanceTimersToNextTimer()
  vi.advanceTimersByTime(1000)
  expect(lag()).not.toBeNull()
})

it('a node that gets ledgers while it still examines its state is behind until it has executed them', () => {
  const firstMs = Date.now()
  const backlog = new Backlog({ target: 2, timeIfAhead: () => null }, new AbortController().signal)
  for (const seq of [1, 2]) backlog.add({ header: { seq, timeMs: firstMs + seq, result: {} }, inputs: [{}] } as Ledger)
  expect(backlog.isBehind).toBe(true)
  vi.advanceTimersByTime(60_000)
  expect(backlog.describeLag(null)?.ms).toBe(60_001)

  backlog.startAt(1, 0, { nextMs: firstMs, newestMs: firstMs })
  backlog.executed(1)
  expect(backlog.isBehind).toBe(true)
  backlog.executed(2)
  vi.advanceTimersByTime(3000)
  expect(backlog.isBehind).toBe(false)
})

it('a node that needs one copy after another does not gain', () => {
  const { backlog, ledgerOf, lag } = open(2000, 15)
  const copy = () => {
    vi.advanceTimersByTime(8000)
    backlog.skipTo(ledgerOf(backlog.newest))
    return lag()?.isGaining
  }
  expect([copy(), copy()]).toEqual([null, false])
})

it('a node that stays a single ledger behind is behind, since it never proposes', () => {
  const { execute, lag, backlog } = open(2000, 0)
  execute(3000)
  for (let count = 0; count < 3; count++) execute(2000)
  expect(backlog.size).toBe(1)
  expect(lag()).not.toBeNull()
})

it('a copy does not end the lag, and a long return ends only once the node has kept up', () => {
  const { backlog, ledgerOf, execute, lag } = open(2000, 15)
  vi.advanceTimersByTime(20_000)
  backlog.skipTo(ledgerOf(backlog.newest))
  expect(lag()?.ms).toBe(0)
  execute(100)
  expect(backlog.size).toBe(0)
  expect(lag()).not.toBeNull()
  for (let count = 0; count < 2; count++) execute(100)
  expect(lag()).toBeNull()
})

it('a node is behind while validators have later ledgers, and not because a stranger says so', () => {
  const { network, closing, execute, lag } = open(1000, 0)
  execute(10)
  clearInterval(closing)
  network.target = 1000
  vi.advanceTimersByTime(5000)
  expect(lag()).toBeNull()
  network.isAhead = true
  expect(lag()).toMatchObject({ ms: 5010, activity: 'fetching' })
})

it.for([100, 2000].flatMap((periodMs) => [0.3, 0.7, 0.9].map((load) => ({ periodMs, load }))))(
  'predicts when it has caught up, with ledgers of $periodMs ms at a load of $load',
  ({ periodMs, load }) => {
    const { backlog, execute, lag } = open(periodMs, 60_000 / periodMs)
    while (lag()?.isGaining === null) execute(load * periodMs)
    const [predictedMs, sinceMs] = [lag()?.leftMs ?? 0, Date.now()]
    expect(examineLag('it runs', lag()!)).toMatchObject({
      state: 'note',
      found: expect.stringMatching(/gains.* about/)
    })
    while (backlog.size > 0) execute(load * periodMs)
    expect(predictedMs / (Date.now() - sinceMs)).toBeCloseTo(1, 0.6)
  }
)

it.for([1000, 1300, 60_000])('says why it does not gain with executions of %i ms, and what helps', (ms) => {
  const { execute, lag } = open(1000, 30)
  for (let tookMs = 0; tookMs < 13_000; tookMs += ms) execute(ms)
  expect(examineLag('it runs', lag()!)).toMatchObject({
    state: 'warning',
    found: expect.stringMatching(/does not gain, because it executes/),
    advice: expect.stringMatching(/more CPU time/)
  })
})
