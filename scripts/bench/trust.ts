/** `npm run bench trust` measures the client's option `trust` on four validators, with the Node.js template's counter. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { PACKAGE_DIR } from '../../dist/base/util/package.js'
import type { HotPocketClient, HotPocketClientError } from '../../dist/client/node.js'
import { waitUntil } from '../../test/helpers/wait.ts'
import { parseOptions, readCount, refuse } from '../options.ts'
import { formatFigure, formatTable } from './bank/report.ts'
import { orderOf } from './bank/statistics.ts'
import { latencyOf } from './measures.ts'
import type { Site } from './rival/cluster.ts'
import { createDevnet } from './rival/hp.ts'
import { prepareProcess, readBuild } from './rival/series.ts'

type Layout = Pick<Site, 'delayMs' | 'distancesMs'> & { down?: number }

/** Node 0 is the readers' gateway. */
const UNDER_WRITES: Record<string, Layout> = {
  unequal: { delayMs: 0, distancesMs: [0, 0, 25, 75] },
  down: { delayMs: 0, distancesMs: [0, 0, 25, 75], down: 1 },
  distant: { delayMs: 0, distancesMs: [75, 0, 0, 0] }
}
const SCENES = ['latency', ...Object.keys(UNDER_WRITES)]
const NODES = [0, 1, 2, 3]
const [READERS, WARM_UP_ROUNDS, PAUSE_MS] = [4, 10, 200]
const PATIENCE = { timeoutMs: 180_000, everyMs: 250 }

const USAGE = `usage: npm run bench trust -- [options]
  --scenes LIST  of ${SCENES.join()} (default: all)
  --before DIR   a built copy whose requests take turns with ours in the scene latency
  --rounds N     of the scene latency (default: 40)
  --reads N      in each other scene (default: 400)`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    scenes: { type: 'string', default: SCENES.join() },
    before: { type: 'string' },
    rounds: { type: 'string', default: '40' },
    reads: { type: 'string', default: '400' }
  }
})
const scenes = values.scenes.split(',')
if (scenes.some((name) => !SCENES.includes(name))) refuse(`--scenes takes ${SCENES.join()}`)
const [rounds, reads] = [readCount(values.rounds, 'rounds', 1), readCount(values.reads, 'reads', 1)]
const before = values.before === undefined ? null : readBuild('before', values.before)
const interrupted = prepareProcess()
// A few users stand in for many, so the limit on one user's messages must not pace them.
process.env.HP_P2P_CFG_PUBMAXCPM = '0'

type Connect = (node: number, isTrusted: boolean) => Promise<HotPocketClient>

async function withNetwork<T>(packageDir: string, layout: Layout, work: (connect: Connect) => Promise<T>): Promise<T> {
  const library: typeof import('../../dist/client/node.js') = await import(
    pathToFileURL(join(packageDir, 'dist/library/client.js')).href
  )
  const dir = mkdtempSync(join(tmpdir(), 'hp-trust-'))
  const end = new AbortController()
  const signal = AbortSignal.any([interrupted, end.signal])
  let stop = async (): Promise<void> => {}
  try {
    const contract = join(dir, 'counter')
    execFileSync(process.execPath, [join(packageDir, 'dist/cli/bin.cjs'), 'init', contract, '--template', 'node'], {
      stdio: 'pipe'
    })
    const site: Site = { ...layout, dir, size: NODES.length, ended: signal, fail: (error) => end.abort(error) }
    const devnet = await createDevnet(site, { packageDir, contract, sandbox: 'on' })
    stop = devnet.stop
    for (const node of NODES) devnet.start(node)
    const ask = (node: number, path: string, init: RequestInit = {}): Promise<Response> => {
      const attempt = async (): Promise<Response | null> => {
        signal.throwIfAborted()
        const response = await fetch(new URL(path, devnet.urlOf(node).replace('ws', 'http')), init).catch(() => null)
        return response?.ok ? response : null
      }
      return waitUntil(`${path} of node ${node}`, attempt, PATIENCE)
    }
    for (const path of ['/v1/request', '/v1/read'])
      await Promise.all(NODES.map((node) => ask(node, path, { method: 'POST', body: 'get' })))
    const { fullNetworkId: network } = (await (await ask(0, '/v1/info')).json()) as { fullNetworkId: string }
    await devnet.checkDelay?.()
    if (layout.down !== undefined) await devnet.kill(layout.down)
    return await work((node, isTrusted) => {
      const url = devnet.urlOf(node)
      return library.HotPocketClient.connect(url, { network, trust: isTrusted ? [url] : [], signal })
    })
  } catch (error) {
    throw signal.reason ?? error
  } finally {
    end.abort()
    await stop()
    rmSync(dir, { recursive: true, force: true })
  }
}

/** The calls take turns, each after a pause, so that a change of the machine's speed meets them all. */
async function measureLatency(connect: Connect, connectBefore?: Connect): Promise<string> {
  const [own, foreign, old] = await Promise.all([connect(0, true), connect(0, false), connectBefore?.(0, true)])
  const row = (name: string, call: () => Promise<unknown>) => ({ name, call, times: [] as number[] })
  const receipt = row('Request with a receipt', () => own.request('add 1', { receipt: true }))
  const earlier = old && row('Request of --before', () => old.request('add 1'))
  const rows = [
    row('Request at a trusted node', () => own.request('add 1')),
    row('Verified read', () => foreign.read('get')),
    receipt,
    ...(earlier ? [earlier] : [])
  ]
  for (let round = -WARM_UP_ROUNDS; round < rounds; round++) {
    for (const { call, times } of orderOf(rows, round)) {
      if (round >= 0) await delay(PAUSE_MS)
      const startMs = performance.now()
      await call()
      if (round >= 0) times.push(performance.now() - startMs)
    }
  }
  const median = ({ times }: typeof receipt): number => latencyOf(times).p50Ms
  const lines = rows.map((each) => [
    each.name,
    `${formatFigure(median(each))} ms`,
    ...[receipt, earlier].map((other) => (other ? (median(each) / median(other)).toFixed(2) : ''))
  ])
  return formatTable(['25 ms between validators', 'Median', 'Ratio to a receipt', 'Ratio to --before'], lines)
}

/** Every ledger changes the value that is read. A reader has one gateway, and does not repeat a read that fails. */
async function measureUnderWrites(connect: Connect, { down }: Layout): Promise<string[]> {
  const writers = await Promise.all(
    NODES.filter((node) => node > 0 && node !== down).map((node) => connect(node, true))
  )
  const readers = await Promise.all(Array.from({ length: READERS }, () => connect(0, false)))
  await Promise.all([...writers.map((user) => user.request('add 1')), ...readers.map((user) => user.read('get'))])
  const newestSeq = (): number => Math.max(...writers.map(({ seenSeq }) => seenSeq))
  const [firstSeq, beginMs] = [newestSeq(), performance.now()]
  const times: number[] = []
  const failures: string[] = []
  let begun = 0
  const write = async (user: HotPocketClient): Promise<void> => {
    while (times.length < reads) await user.request('add 1')
  }
  const read = async (user: HotPocketClient): Promise<void> => {
    while (begun++ < reads) {
      // Reads must not fall into step with the ledgers.
      await delay(Math.random() * PAUSE_MS)
      const startMs = performance.now()
      await user.read('get').catch(({ code }: HotPocketClientError) => failures.push(code))
      times.push(performance.now() - startMs)
    }
  }
  await Promise.all([...writers.map(write), ...readers.map(read)])
  const { p50Ms, p99Ms } = latencyOf(times)
  return [
    formatFigure((1000 * (newestSeq() - firstSeq)) / (performance.now() - beginMs)),
    `${reads - failures.length} of ${reads}`,
    ...[p50Ms, p99Ms].map((ms) => `${formatFigure(ms)} ms`),
    [...new Set(failures)].join(', ')
  ]
}

if (scenes.includes('latency')) {
  const layout = { delayMs: 25 }
  const table = await withNetwork(PACKAGE_DIR, layout, (own) =>
    before === null ? measureLatency(own) : withNetwork(before, layout, (old) => measureLatency(own, old))
  )
  console.log(`${table}\n`)
}
const layouts = Object.entries(UNDER_WRITES).filter(([name]) => scenes.includes(name))
const HEAD = ['Verified reads under writes', 'Ledgers/s', 'Succeeded', 'Median', '99th percentile', 'Errors']
if (layouts.length > 0) console.log(formatTable(HEAD, []))
for (const [name, layout] of layouts) {
  const cells = await withNetwork(PACKAGE_DIR, layout, (connect) => measureUnderWrites(connect, layout))
  console.log(`| ${[name, ...cells].join(' | ')} |`)
}
