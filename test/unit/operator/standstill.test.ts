import { pino } from 'pino'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { describeStandstill, findStandstill, StandstillWatch } from '../../../src/operator/diagnosis/standstill.ts'
import type { UserNotice } from '../../../src/users/index.ts'

const [SELF, AWAY, MUTE, WELL] = ['aa', 'bb', 'cc', 'dd'].map((byte) => byte.repeat(32)) as [
  string,
  string,
  string,
  string
]

function setUp() {
  const node = {
    publicKey: SELF,
    chain: { agreed: { unl: [SELF, AWAY, MUTE, WELL], roundtimeMs: 1000, minRoundtimeMs: 0, execTimeoutMs: 30_000 } },
    ahead: [] as string[],
    connected: [MUTE, WELL],
    engine: {
      status: {
        ...{ silenceMs: 0, isExecuting: false, quorum: 3, abstention: null as object | null, tip: { seq: 7 } },
        heardWithin: () => [WELL],
        claimsMore: (key: string): boolean => node.ahead.includes(key),
        get connectedValidators(): string[] {
          return node.connected
        }
      }
    },
    gateway: { server: { announce: (notice: UserNotice, isLasting: boolean) => told.push({ ...notice, isLasting }) } }
  }
  const told: (UserNotice & { isLasting: boolean })[] = []
  const lines: string[] = []
  const log = pino({}, { write: (line: string) => lines.push(JSON.parse(line).msg) })
  const view = Object.assign(node, { log }) as unknown as ConstructorParameters<typeof StandstillWatch>[0]
  return { node, view, told, lines, watch: new StandstillWatch(view) }
}

beforeEach(() => vi.useFakeTimers({ toFake: ['performance'] }))
afterEach(() => vi.useRealTimers())

it('names who is not in touch, who says nothing, and how many are needed', () => {
  const { node, view } = setUp()
  node.engine.status.silenceMs = 11_000
  expect(findStandstill(view)).toBeNull()
  node.engine.status.silenceMs = 11_400
  const standstill = findStandstill(view)
  expect(standstill).toMatchObject({ needed: 3, validators: 4, missing: [AWAY], silent: [MUTE] })
  expect(standstill === null ? '' : describeStandstill(standstill)).toBe(
    `no ledger has closed for 11 s: 3 of 4 validators are needed to close one; not in touch: ${AWAY}; in touch, but not voting: ${MUTE}`
  )
  // Its own abstention is one of the causes.
  node.engine.status.abstention = { cause: 'journal-lost' }
  expect(findStandstill(view)?.silent).toEqual([SELF, MUTE])
})

it('does not wait out a long round time once somebody has proposed', () => {
  const { node, view } = setUp()
  node.chain.agreed.roundtimeMs = 45_000
  node.engine.status.silenceMs = 30_000
  expect(findStandstill(view)).toBeNull()
  Object.assign(node.engine.status, { decidingMs: 11_400 })
  expect(findStandstill(view)).not.toBeNull()
})

it('is no standstill while the contract takes its time', () => {
  const { node, view } = setUp()
  node.engine.status.isExecuting = true
  node.engine.status.silenceMs = 40_000
  expect(findStandstill(view)).toBeNull()
  node.engine.status.silenceMs = 42_000
  expect(findStandstill(view)).not.toBeNull()
})

it('is told once to log and users, again when others are missing, and when it is over', () => {
  const { node, watch, told, lines } = setUp()
  const pass = (ms: number): void => {
    vi.advanceTimersByTime(ms)
    node.engine.status.silenceMs += ms
    watch.poll()
  }
  pass(5000)
  expect(lines).toEqual([])
  pass(7000)
  pass(1000)
  expect(lines).toEqual([expect.stringMatching(`no ledger has closed for 12 s: .*${AWAY}`)])
  expect(told).toMatchObject([{ notice: 'standstill', status: 'began', missing: [AWAY], isLasting: true }])
  // One that comes and goes does not fill the log.
  node.connected = [WELL]
  pass(1000)
  expect(lines).toHaveLength(1)
  pass(9000)
  expect(lines).toHaveLength(2)
  expect(told[1]).toMatchObject({ status: 'began', missing: [AWAY, MUTE], silent: [] })
  expect(told[0]).toMatchObject({ reason: expect.stringContaining(`in touch, but silent: ${MUTE}`) })
  // The core has closed a ledger that is still being written.
  node.engine.status.tip.seq = 8
  pass(0)
  node.engine.status.silenceMs = -1000
  pass(1000)
  pass(1000)
  expect(lines.slice(2)).toEqual(['ledgers close again, after 24 s: the network is at ledger 8'])
  expect(told.slice(2)).toMatchObject([{ notice: 'standstill', status: 'over', seq: 8, isLasting: false }])
})

it('is no standstill when only this node lags, but one lying validator cannot hide it', () => {
  const { node, view } = setUp()
  node.engine.status.silenceMs = 20_000
  node.ahead = [MUTE]
  expect(findStandstill(view)).not.toBeNull()
  node.ahead = [MUTE, WELL]
  expect(findStandstill(view)).toBeNull()
})
