/**
 * Holds the three invariants of the agreed world's third revision over random programs: a timer never runs out in the middle
 * of work, no clock goes back, and two requests to a server share neither a time nor a port.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { IS_LONG } from '../../helpers/long.ts'
import { NEEDS_TRACER, useAdapter } from '../../unit/adapters/world-helpers.ts'

const adapt = useAdapter()
const FIXTURES = ['clocks.py', 'probe.py'].map((name) => resolve('test/fixtures/world', name))
const PYTHON = ['/usr/bin/python3', '-S']
const BOOT_PERIOD_MS = 20 * 86_400_000

type Step = [name: string, ...values: unknown[]]
type Clock = 'wall' | 'steady' | 'processor'

interface Line extends Record<Clock, string> {
  kind: string
  pid: number
  port?: number
  isInWork?: boolean
  /** The server has written it after the node has told its adapter to end. */
  isFarewell?: boolean
  /** The number of the ledger in which it was written. */
  ledger: number
}

const stepOf = (name: string, max: number) => fc.integer({ min: 1, max }).map((value): Step => [name, value])
const listOf = <Item>(item: fc.Arbitrary<Item>, maxLength: number, minLength = 0) =>
  fc.array(item, { minLength, maxLength, size: 'max' })
const spinOn = (clock: string) => fc.integer({ min: 1, max: 3 }).map((ms): Step => ['spin', clock, ms])
const plainStep = fc.oneof(stepOf('sleep', 120), stepOf('work', 4000), stepOf('nap', 150))
const step = fc.oneof(
  { weight: 12, arbitrary: plainStep },
  { weight: 4, arbitrary: listOf(listOf(plainStep, 2, 1), 3, 2).map((programs): Step => ['threads', ...programs]) },
  { weight: 2, arbitrary: spinOn('time') },
  { weight: IS_LONG ? 1 : 0, arbitrary: spinOn('monotonic') }
)
const ledger = fc.record({
  /** How long the network has been idle before it. */
  idleMs: fc.constantFrom(0, 0, 0, 30, 45_000),
  restart: fc.constantFrom('none', 'none', 'killed', 'coordinated'),
  requests: listOf(fc.record({ steps: listOf(step, 3), exits: fc.constantFrom(false, false, false, true) }), 3, 1)
})
const ledgers = listOf(ledger, IS_LONG ? 8 : 4, 4)
const server = fc.record({
  tickMs: fc.constantFrom(0, 15, 15, 50),
  atStart: listOf(plainStep, 2),
  atStop: listOf(stepOf('sleep', 120), 1),
  linger: fc.constantFrom(0, 0, 60),
  shutdown: fc.constantFrom(false, false, true)
})
type Ledger = typeof ledger extends fc.Arbitrary<infer Value> ? Value : never
type Server = typeof server extends fc.Arbitrary<infer Value> ? Value : never

/** Runs ledgers whose times follow real time, as a network's do, and returns the program's log. */
async function play(settings: Server | null, all: Ledger[]): Promise<Line[]> {
  const args = settings ? [JSON.stringify([settings.tickMs, settings.atStart, settings.atStop])] : []
  const options = ['timeout=60', `linger=${settings?.linger ?? 0}`, `shutdown=${settings?.shutdown ?? false}`]
  const { runner, run } = adapt(
    settings ? 'http' : 'stdio',
    [...PYTHON, 'bin/clocks.py', ...args],
    FIXTURES,
    {},
    options
  )
  const path = join(runner.dir, 'state/readings')
  const lines: Line[] = []
  // The ledgers begin just after a boot of the agreed machine, so that none lies among them.
  let aheadMs = BOOT_PERIOD_MS - (Date.now() % BOOT_PERIOD_MS) + 60_000
  for (const [ledger, { idleMs, restart, requests }] of all.entries()) {
    aheadMs += idleMs
    const messages = requests.map(
      ({ steps, exits }) => `${settings ? `POST /${exits ? 'exit' : ''} ` : ''}${JSON.stringify(steps)}`
    )
    const renews = restart === 'coordinated' ? 'common' : undefined
    await run(messages, { timeMs: Date.now() + aheadMs, continues: restart !== 'killed', renews })
    const texts = existsSync(path) ? readFileSync(path, 'utf8').trimEnd().split('\n') : []
    const oldPid = renews && settings ? lines.at(-1)?.pid : undefined
    for (const text of texts.slice(lines.length)) {
      const line = JSON.parse(text) as Line
      lines.push({ ...line, ledger, isFarewell: line.pid === oldPid })
    }
  }
  await runner.stop()
  return lines
}

/** Lists the neighbours for which `holds` is false. */
const breaches = (lines: Line[], holds: (before: Line, after: Line) => boolean) =>
  lines.slice(1).flatMap((after, index) => (holds(lines[index] as Line, after) ? [] : [[lines[index], after]]))
const passed = (clock: Clock, before: Line, after: Line): bigint => BigInt(after[clock]) - BigInt(before[clock])

async function expectInvariants(settings: Server | null, all: Ledger[]): Promise<void> {
  const lines = await play(settings, all)
  const ends = lines.filter(({ kind }) => kind === 'request' || kind === 'response')
  expect(ends.length).toBe(2 * all.flatMap(({ requests }) => requests).length)
  const inMs = (clock: Clock, { [clock]: ns }: Line): bigint => BigInt(ns) / 1_000_000n
  const hasMoved = (clock: Clock) => (a: Line, b: Line) =>
    a.kind === 'request' || (clock === 'processor' && a.pid !== b.pid) || inMs(clock, b) > inMs(clock, a)
  expect({
    timerInWork: lines.filter(({ isInWork }) => isInWork),
    wallGoesBack: breaches(lines, (a, b) => passed('wall', a, b) >= 0n),
    steadyGoesBack: breaches(
      lines.filter(({ isFarewell }) => !isFarewell),
      (a, b) => passed('steady', a, b) >= 0n
    ),
    processorGoesBack: breaches(lines, (a, b) => a.pid !== b.pid || passed('processor', a, b) >= 0n),
    standing: (['wall', 'steady', 'processor'] as const).flatMap((clock) => breaches(ends, hasMoved(clock))),
    sharedPort: breaches(
      lines.filter(({ port }) => port !== undefined),
      (a, b) => a.pid !== b.pid || a.port !== b.port
    )
  }).toEqual({
    timerInWork: [],
    wallGoesBack: [],
    steadyGoesBack: [],
    processorGoesBack: [],
    standing: [],
    sharedPort: []
  })
}

/** A long run takes a new seed, which a failure names. Shrinking would take hours. */
const runs = (count: number) => ({ endOnFailure: true, ...(IS_LONG ? { numRuns: 40 } : { numRuns: count, seed: 1 }) })

describe('time in the third revision of the agreed world', { ...NEEDS_TRACER, timeout: 3_000_000 }, () => {
  it('keeps its invariants for random servers', async () => {
    await fc.assert(fc.property(server, ledgers, expectInvariants), runs(2))
  })

  it('keeps its invariants for random commands', async () => {
    await fc.assert(
      fc.property(ledgers, (all) => expectInvariants(null, all)),
      runs(1)
    )
  })

  const ledgerOf = (restart: Ledger['restart'], ...programs: Step[][]): Ledger => ({
    idleMs: 0,
    restart,
    requests: programs.map((steps) => ({ steps, exits: false }))
  })

  it('keeps them for a server that works, ticks and sleeps in its shutdown, just before its next start', async () => {
    await expectInvariants({ tickMs: 15, atStart: [], atStop: [['sleep', 100]], linger: 0, shutdown: false }, [
      ledgerOf('none', [['work', 4000]], []),
      ledgerOf('coordinated', [])
    ])
  })

  it('keeps them across the restart of a server that has written late', async () => {
    const all: Ledger[] = [ledgerOf('none', []), { ...ledgerOf('none', []), idleMs: 30 }, ledgerOf('coordinated', [])]
    await expectInvariants({ tickMs: 15, atStart: [], atStop: [], linger: 0, shutdown: false }, all)
  })

  it('gives a request the same time after a start that has slept, and ends a start that waits for the wall clock', async () => {
    const script = `
import socket
began = time.time()
time.sleep(0.05)
while os.path.exists('wait') and time.time() < began + 0.01: time.sleep(1)
open('wait', 'w')
listener = socket.create_server(('127.0.0.1', 8000))
while connection := listener.accept()[0]:
    if connection.recv(9999): connection.sendall(b'HTTP/1.0 200 OK\\r\\n\\r\\n%d' % (time.time_ns() // 10**6))
    connection.close()`
    const words = [...PYTHON, '-c', `import os, time${script}`]
    const { run } = adapt('http', words, [], {}, ['timeout=60', 'shutdown=false'])
    expect(await run(['POST /'], { timeMs: 1.6e12 })).toEqual([1.6e12])
    expect(await run(['POST /'], { timeMs: 1.7e12, continues: false })).toEqual([1.7e12 + 3000])
  })

  it.for([
    ['agrees with the ledgers', -5000],
    ['is an hour behind them', 3_600_000]
  ] as const)(
    'does not wait out the lead of a lone start in each replayed ledger, if its clock %s',
    async ([, aheadMs]) => {
      const script = `import socket, time
time.sleep(3.2)
listener = socket.create_server(('127.0.0.1', 8000))
while connection := listener.accept()[0]:
    if connection.recv(9999): connection.sendall(b'HTTP/1.0 200 OK\\r\\n\\r\\n%d' % (time.monotonic_ns() // 10**6))
    connection.close()`
      const { run } = adapt('http', [...PYTHON, '-c', script], [], {}, ['timeout=60', 'shutdown=false'])
      const timeMs = Date.now() + aheadMs
      await run(['POST /'], { timeMs })
      let leadsMs = 0
      const startMs = performance.now()
      for (let count = 1; count <= 20; count++) {
        const [seenMs] = (await run(['POST /'], { timeMs: timeMs + 10 * count })) as [number]
        leadsMs += seenMs - 1_000_000 - ((timeMs + 10 * count) % BOOT_PERIOD_MS)
      }
      expect(leadsMs).toBeGreaterThan(50_000)
      expect(performance.now() - startMs).toBeLessThan(leadsMs)
    }
  )

  const awaitTimer = (body: string) => `timer = threading.Timer(0.02, lambda: None); timer.start()
while timer.is_alive(): time.monotonic(); ${body}
seen = True`
  const probe = (timeout: number) => adapt('stdio', [...PYTHON, 'bin/probe.py'], FIXTURES, {}, [`timeout=${timeout}`])

  it("runs another thread's timer for a thread that polls with naps", async () => {
    expect(await probe(60).run([awaitTimer('time.sleep(0.0001)')])).toEqual([true])
  })
})
