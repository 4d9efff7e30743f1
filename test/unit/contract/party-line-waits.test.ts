import { PassThrough } from 'node:stream'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { startActiveClock } from '../../../src/base/util/active-clock.ts'
import { DEFAULT_LIMITS as limits } from '../../../src/contract/limits.ts'
import { PartyLine } from '../../../src/contract/party-line/party-line.ts'
import { PartyLineWaits } from '../../../src/contract/party-line/waits.ts'
import type { Processes } from '../../../src/contract/process/process-group.ts'
import { Watchdog } from '../../../src/contract/process/watchdog.ts'
import { keyOf } from './helpers.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const [SELF, HEARD, SILENT] = [keyOf(1), keyOf(2), keyOf(3)]
const LATE = {
  runMs: 1000,
  agreedAfterMs: 0,
  cpuShare: 0.01,
  sends: true,
  hears: true,
  closes: false,
  connected: [] as string[],
  /** The total in the end message of the validator that is heard, of whose messages one arrives. */
  total: null as number | null,
  /** Further validators, each of which has sent one message and ended. */
  ended: [] as string[],
  continues: true,
  isUntimed: false,
  members: [SELF, HEARD, SILENT],
  isWaiting: undefined as boolean | undefined
}
const HEARD_ALL = { connected: [HEARD], total: 1 }
const ON_TIME = { agreedAfterMs: Number.POSITIVE_INFINITY }

/** Returns a function that plays one execution under the real watchdog. */
function openNode(hasTraffic = () => false) {
  let agreedAtMs = 0
  const waits = new PartyLineWaits({ tipSeq: () => (performance.now() >= agreedAtMs ? 2 : 1), hasTraffic })
  return (changes: Partial<typeof LATE> = {}) => {
    const scene = { ...LATE, ...changes, seq: 1, lcl: keyOf(9) }
    const startMs = performance.now()
    agreedAtMs = startMs + scene.agreedAfterMs
    const connected = () => scene.connected
    const line = new PartyLine({ ...scene, self: SELF, limits, connected, send: () => {}, onLimit: () => {} })
    line.start(() => new PassThrough())
    if (scene.sends) line.onMessage(Buffer.from('x'), 1)
    if (scene.hears) line.receive({ ...scene, sender: HEARD, ordinal: 0, data: Buffer.from('x') })
    if (scene.total !== null) line.receive({ ...scene, sender: HEARD, ordinal: scene.total, end: true })
    for (const sender of scene.ended) {
      line.receive({ ...scene, sender, ordinal: 0, data: Buffer.from('x') })
      line.receive({ ...scene, sender, ordinal: 1, end: true })
    }
    if (scene.closes) line.onClosed()
    const { poll, finish } = waits.watch(scene, line, scene)
    const measure = () => ({ count: 1, cpuSeconds: (scene.cpuShare * (performance.now() - startMs)) / 1000 })
    const onLimit = vi.fn()
    const processes = { measure } as unknown as Processes
    const watchdog = new Watchdog({ processes, limits, check: (_, idleMs) => poll(idleMs), onLimit })
    vi.advanceTimersByTime(scene.runMs)
    watchdog.stop()
    return finish(onLimit.mock.lastCall?.[0] ?? null)
  }
}

it.each([
  ['its result is not agreed', ON_TIME],
  ['it ends soon after the agreement', { agreedAfterMs: 800 }],
  ['it computes', { cpuShare: 0.3 }],
  ['nobody uses the line', { sends: false, hears: false }],
  ['its reading side has ended', { closes: true }],
  ['its library waits for something else', { isWaiting: false }],
  ['it is the repetition after a failed copy', { isUntimed: true }],
  ['it runs on the only validator', { members: [SELF] }]
])('an execution is not abandoned if %s', (_, changes) => {
  expect(openNode()(changes)?.isAbandoned).not.toBe(true)
})

it('a contract that always waits a second gets the time to finish, until the node is in step', () => {
  const run = openNode()
  const abandoned = [LATE, LATE, LATE, LATE, ON_TIME, LATE].map((scene) => run(scene)?.isAbandoned)
  expect(abandoned).toEqual([true, true, false, false, false, true])
})

it('a contract that has missed no message may finish, unless its last late result was not agreed', () => {
  const run = openNode()
  const abandoned = [false, true, true, false].map((continues) => run({ ...HEARD_ALL, continues })?.isAbandoned)
  expect(abandoned).toEqual([false, false, false, true])
})

it.each([
  ['a message is lost', { total: 2 }],
  ['a connected validator has not ended', { connected: [HEARD, SILENT] }],
  ['its library waits for more', { isWaiting: true }]
])('an execution is abandoned after an end message if %s', (_, changes) => {
  expect(openNode()({ ...HEARD_ALL, ...changes })?.isAbandoned).toBe(true)
})

it('a contract may finish beside another slow validator, unless that one owes a message', () => {
  const ended = [4, 5, 6, 7, 8].map(keyOf)
  const seven = { ended, members: [SELF, HEARD, ...ended], connected: [HEARD, ...ended] }
  const scenes = [{}, { hears: false }, { total: 2 }, { connected: [HEARD, ...ended.slice(1)] }]
  expect(scenes.map((scene) => openNode()({ ...seven, ...scene })?.isAbandoned)).toEqual([false, true, true, true])
})

it('messages of a later ledger end a contract that does not use the line only on a node that is out of step', () => {
  const run = openNode(() => true)
  expect(run({ sends: false, hears: false })).toBeUndefined()
  expect(run({ sends: false, hears: false, continues: false })?.isAbandoned).toBe(true)
})

it('a node that hears nobody never waits longer', () => {
  const run = openNode()
  for (let count = 0; count < 10; count++) expect(run({ hears: false })?.isAbandoned).toBe(true)
})

it('a wait names the silent validators, also if a library only listens, and a busy contract names none', () => {
  const run = openNode()
  expect(run(ON_TIME)).toMatchObject({ isLate: false, wait: { silent: [SILENT], behind: [] } })
  expect(run({ ...ON_TIME, sends: false, hears: false, isWaiting: true })?.wait?.silent).toEqual([HEARD, SILENT])
  expect(run({ ...ON_TIME, cpuShare: 1, runMs: 40_000 })).toEqual({ isLate: false, isAbandoned: false })
})

it('data that may all come from Byzantine validators does not excuse a contract that ignores the line', () => {
  const listens = { sends: false, members: [SELF, HEARD, SILENT, keyOf(4)] }
  for (const ignores of [{ runMs: 100 }, { cpuShare: 1 }, { isWaiting: false }])
    expect(openNode()({ ...listens, ...ignores })).toBeUndefined()
  expect(openNode()({ ...listens, ...HEARD_ALL })).toMatchObject({ isLate: true, isAbandoned: false })
  // Three validators tolerate no Byzantine one.
  expect(openNode()({ sends: false, runMs: 100 })?.isLate).toBe(true)
})

it.each([
  ['a validator', SELF],
  ['an observer', keyOf(8)]
])('the line of %s lacks a minority only while three of four have spoken', (_, self) => {
  const scene = { seq: 1, lcl: keyOf(9), members: [SELF, HEARD, SILENT, keyOf(4)] }
  const line = new PartyLine({ ...scene, self, limits, connected: () => [], send: () => {}, onLimit: () => {} })
  const seen = scene.members.map((sender) => {
    line.receive({ ...scene, sender, ordinal: 0, data: Buffer.from('x') })
    return line.lacksMinority
  })
  expect(seen).toEqual([false, false, true, false])
})

it.for([
  [1000, true],
  [30_000, false]
] as const)('a stall of two seconds explains a wait of %d ms: %s', ([runMs, isLate]) => {
  onTestFinished(startActiveClock())
  const play = openNode()
  const now = performance.now.bind(performance)
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 2000)
  onTestFinished(() => clock.mockRestore())
  expect(play({ ...ON_TIME, runMs })).toMatchObject({ isLate })
})

it.for([
  ['in time', 100, false],
  ['late', 0, true]
] as const)(
  'after a stall while idle, a contract that has missed nothing begins %s',
  ([, agreedAfterMs, isAbandoned]) => {
    onTestFinished(startActiveClock())
    const play = openNode()
    const now = performance.now.bind(performance)
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 2000)
    onTestFinished(() => clock.mockRestore())
    expect(play({ ...HEARD_ALL, agreedAfterMs })).toMatchObject({ isAbandoned })
  }
)
