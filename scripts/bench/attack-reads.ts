/**
 * Compares what a flood of verified reads costs the validators and honest users with what a flood of plain requests does.
 * See docs/development/benchmarks.md, "Attacks".
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import Table from 'cli-table3'
import { HotPocketClient, wsOpener } from '../../dist/client/node.js'
import { WIRE } from '../../src/base/model/wire.ts'
import { measurePace } from '../../test/helpers/hostile-user.ts'
import { parseOptions, readCount } from '../options.ts'
import { startAttacker } from './attack-process.ts'
import { FLOODS } from './floods.ts'
import { makeProject, startNetwork } from './network.ts'
import { startCpuClock } from './processes.ts'

const USAGE = 'usage: npm run bench attack -- --on reads [--seconds 10] [--only REGEXP] [--observer]'
const VALIDATORS = 4
/** Their events fill a whole range. */
const FIRST_REQUESTS = 300
const CALM_MS = 3000

const { values } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    on: { type: 'string' },
    seconds: { type: 'string', default: '10' },
    only: { type: 'string', default: '' },
    observer: { type: 'boolean', default: false }
  }
})
const durationMs = 1000 * readCount(values.seconds, 'seconds', 1)
const observers = Number(values.observer)

const project = await mkdtemp(join(tmpdir(), 'hp-p2p-bench-'))
await makeProject(project, new URL('flooded.mjs', import.meta.url))
const settings = { wireversion: WIRE.newest, pubmaxcpm: 0, reads: 'on' }
const network = await startNetwork(VALIDATORS + observers, settings, project, observers)
const end = new AbortController()
const [gateway, elsewhere] = [network.urls.at(-1) as string, network.urls[0] as string]
const others = network.pids.slice(0, -1)

/** Returns the median wait, and how many calls have failed. */
async function measure(call: () => Promise<unknown>): Promise<string> {
  let [calls, failures] = [0, 0]
  const ask = async (): Promise<string> => {
    calls++
    await call().catch(() => failures++)
    return ''
  }
  const { p50Ms } = await measurePace({ ask }, durationMs)
  return `${p50Ms.toFixed(0)} ms${failures > 0 ? `, ${failures} of ${calls} failed` : ''}`
}

async function play(name: string | null, number: number, writer: HotPocketClient): Promise<string[]> {
  const target = { host: '127.0.0.1', pubport: Number(new URL(gateway).port), peerport: 0, tcpport: 0 }
  const attacker = await startAttacker({ name, connections: 0, crowdUsers: 0, target }, false)
  try {
    // A newcomer has no record of quick reads that would protect it.
    const reader = await HotPocketClient.connect(gateway, {
      network: (await network.status(0)).fullNetworkId as string,
      trust: [],
      openWebSocket: wsOpener({ localAddress: `127.0.3.${1 + number}` }),
      signal: end.signal
    })
    const before = await attacker.ask({ ask: 'count' })
    const [gatewayMs, othersMs] = [startCpuClock(network.pids.slice(-1)), startCpuClock(others)]
    const startMs = performance.now()
    const cost = delay(durationMs).then(async () => {
      const [cpuMs, tookMs] = [[gatewayMs(), othersMs() / others.length], performance.now() - startMs]
      const done = (await attacker.ask({ ask: 'count' })).count - before.count
      return [(1000 * done) / tookMs, ...cpuMs.map((ms) => (100 * ms) / tookMs)].map((value) => value.toFixed(0))
    })
    const waits = await Promise.all([measure(() => writer.request('add')), measure(() => reader.read('get'))])
    return [name ?? 'none', ...(await cost), ...waits]
  } finally {
    await attacker.stop()
  }
}

try {
  const writer = await HotPocketClient.connect(elsewhere, { signal: end.signal })
  await Promise.all(Array.from({ length: FIRST_REQUESTS }, () => writer.request('add')))
  const head = ['flood', 'done/s', 'CPU % gateway', 'CPU % other validator', 'request elsewhere', 'verified read here']
  const table = new Table({ head, style: { head: [], border: [] } })
  const names = FLOODS.map(({ name }) => name).filter((name) => new RegExp(values.only).test(name))
  for (const [number, name] of [null, ...names].entries()) {
    const row = await play(name, number, writer)
    console.error(row.join(' | '))
    table.push(row)
    await delay(name?.startsWith('slow') ? 4 * CALM_MS : CALM_MS)
  }
  console.log(table.toString())
} finally {
  end.abort()
  await network.stop()
  await rm(project, { recursive: true, force: true })
}
