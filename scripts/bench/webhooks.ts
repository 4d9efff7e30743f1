/**
 * `npm run bench webhooks` measures, in real processes:
 * - `drain`: how fast a restarted node delivers a backlog to a receiver on the loopback, and in how much memory.
 * - `hang`: the rate of two banks that emit an event for each transfer. Each node of one has a webhook whose receiver
 *   never answers. The banks take turns.
 */
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { nodeDir } from '../../dist/cli/devnet/network.js'
import { HotPocketClient } from '../../dist/client/node.js'
import { adminPost, adminRequest } from '../../dist/operator/admin-api/index.js'
import { writeBank } from '../../test/helpers/bank.ts'
import { parseOptions, readCount, refuse } from '../options.ts'
import { createBankCluster } from './bank/cluster.ts'
import { Contest, type Seat } from './bank/contest.ts'
import { compare, figureOf, type Reading } from './bank/statistics.ts'
import { startNetwork } from './network.ts'
import { usageOf } from './processes.ts'
import { CROWD } from './rival/loads.ts'
import { prepareProcess } from './rival/series.ts'

const USAGE = `usage: npm run bench webhooks -- [options]
  --only drain|hang
  --events N      of the backlog (default: 100000)
  --per-ledger N  events in each of its ledgers (default: 100)
  --nodes N       of each bank (default: 4)
  --rounds N      in which each bank has a turn of 2 s (default: 10)`
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    only: { type: 'string' },
    events: { type: 'string', default: '100000' },
    'per-ledger': { type: 'string', default: '100' },
    nodes: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '10' }
  }
})
if (![undefined, 'drain', 'hang'].includes(values.only)) refuse(USAGE)
const events = readCount(values.events, 'events', 10)
const perLedger = readCount(values['per-ledger'], 'per-ledger', 1)
const nodes = readCount(values.nodes, 'nodes', 1)
const rounds = readCount(values.rounds, 'rounds', 4)

const TURN_MS = 2000
const EMITTER = `import { serve } from './hp-contract.mjs'
serve((request, ledger) => {
  const [first, end] = request.json()
  for (let n = first; n < end; n++) ledger.emit('orders/new', { n, text: 'x'.repeat(200) })
  return end
})
`

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer({ requestTimeout: 0 }, listener)
  server.unref().on('connection', (socket) => socket.unref())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

const addWebhook = (dir: string, url: string) =>
  adminPost(dir, '/v1/integrations/add', { name: 'bench', webhook: { url, topics: ['*'] } })

async function drain(project: string): Promise<void> {
  await writeBank(project, 'node')
  await writeFile(join(project, 'bin/contract.mjs'), EMITTER)
  const network = await startNetwork(1, {}, project)
  try {
    const marks: { atMs: number; cpuS: number; rssBytes: number }[] = []
    const mark = () => marks.push({ atMs: performance.now(), ...usageOf(network.nodes[0]?.pid as number) })
    let [isOpen, got, wrong] = [false, 0, 0]
    const url = await listen((request, response) => {
      let body = ''
      request.on('data', (piece) => (body += piece))
      request.on('end', () => {
        response.writeHead(isOpen ? 204 : 503).end()
        if (!isOpen) return
        if (JSON.parse(body).data.n !== got++) wrong++
        if (got === 1 || got % Math.floor(events / 10) === 0 || got === events) mark()
      })
    })
    await addWebhook(network.nodes[0]?.dir as string, url)
    const client = await HotPocketClient.connect(network.urls[0] as string, { reconnect: false })
    for (let first = 0; first < events; first += perLedger)
      await client.request(JSON.stringify([first, Math.min(events, first + perLedger)]))
    await client.close()
    // The events must come from the disk, and not from the cache.
    await network.kill(0)
    isOpen = true
    await network.start(0)
    for (let before = -1; got < events; await delay(got === 0 ? 30_000 : 5000)) {
      if (got === before) throw new Error(`the delivery stands still after ${got} events`)
      before = got
    }
    if (wrong > 0) throw new Error(`${wrong} events came out of order`)
    const [first, last] = [marks[0], marks.at(-1)] as [(typeof marks)[number], (typeof marks)[number]]
    const rate = Math.round((1000 * events) / (last.atMs - first.atMs))
    console.log(
      `drain: ${events} events at ${rate} a second, ${((1000 * (last.cpuS - first.cpuS)) / events).toFixed(3)} ms of the node's CPU each`
    )
    console.log(`  its memory at each tenth, MB: ${marks.map(({ rssBytes }) => Math.round(rssBytes / 1e6)).join(' ')}`)
  } finally {
    await network.stop()
  }
}

async function hang(): Promise<void> {
  let calls = 0
  const url = await listen(() => calls++)
  const contest = new Contest({ size: nodes }, prepareProcess())
  try {
    const seats: Seat[] = []
    for (const name of ['hanging', 'none']) {
      let dirs: string[] = []
      const system: Parameters<Contest['enter']>[1] = async (site) => {
        const cluster = await createBankCluster(site, { name: 'node', accounts: 10_000, window: 64, emits: true })
        dirs = Array.from({ length: nodes }, (_, index) => nodeDir(join(site.dir, 'network'), index))
        return cluster
      }
      await contest.enter(name, system, async (network) => {
        if (name === 'hanging') for (const dir of dirs) await addWebhook(dir, url)
        const users = await network.cluster.connectCrowd(CROWD)
        await network.loads.burst(users, 2 * TURN_MS)
        if (name === 'hanging' && (await adminRequest(dirs[0] as string, '/v1/status')).webhooks?.[0]?.event == null)
          throw new Error('no event waits for the receiver')
        const player = async () => {
          const { count, seconds, cpuMs } = await network.loads.burst(users, TURN_MS)
          return { rate: { amount: count, per: seconds }, cpu: { amount: cpuMs, per: count } }
        }
        seats.push({ network, player })
      })
    }
    const turns = await contest.play(seats, 0, rounds)
    console.log(`hang: the receiver has left ${calls} calls unanswered`)
    for (const [label, unit, digits] of [
      ['rate', 'transfers a second', 0],
      ['cpu', 'ms of CPU for each', 3]
    ] as const) {
      const of = (name: string) => (turns.get(name) ?? []).map((turn) => turn[label] as Reading)
      // Each network starts once, so this interval is only over the rounds.
      const byRound = (name: string) => of(name).map((reading) => figureOf([reading]))
      const { value, low, high } = compare(byRound('hanging'), byRound('none'))
      const [beside, without] = ['hanging', 'none'].map((name) => figureOf(of(name)).toFixed(digits))
      console.log(
        `  ${unit}: ${beside} beside it, ${without} without; ratio ${value.toFixed(2)} (${low.toFixed(2)} to ${high.toFixed(2)})`
      )
    }
  } finally {
    await contest.close()
  }
}

const base = await mkdtemp(join(tmpdir(), 'hp-p2p-webhooks-'))
try {
  if (values.only !== 'hang') await drain(join(base, 'project'))
  if (values.only !== 'drain') await hang()
} finally {
  await rm(base, { recursive: true, force: true })
}
