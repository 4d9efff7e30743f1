/**
 * `npm run bench restart [-- --nodes 4 --users 4 --runs 5]` kills and restarts a node while users of the other nodes keep
 * sending. With `--users 0` the network is idle.
 *
 * Each run prints the seconds until the node runs, reaches a quorum, has the last ledger, and signs a certificate. It also
 * prints the CPU time that the node has used by then.
 */
import { setTimeout as delay } from 'node:timers/promises'
import Table from 'cli-table3'
import { adminRequest } from '../../dist/admin/index.js'
import type { HotPocketClient } from '../../dist/client/node.js'
import { parseOptions } from '../options.js'
import { receive } from './measures.js'
import { type BenchNetwork, closeUsers, connectUsers, startNetwork } from './network.js'
import { usageOf } from './processes.js'

const POLL_MS = 25
const TIMEOUT_MS = 120_000
/** How long the others go on without it. */
const AWAY_MS = 2000

const USAGE = 'usage: npm run bench restart [-- --nodes 4] [--users 4] [--runs 5]'
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    nodes: { type: 'string', default: '4' },
    users: { type: 'string', default: '4' },
    runs: { type: 'string', default: '5' }
  }
})
const [nodes, userCount, runs] = [values.nodes, values.users, values.runs].map(Number) as [number, number, number]
if (![nodes, userCount, runs].every(Number.isInteger) || nodes < 4 || userCount < 0 || runs < 1) {
  console.error(USAGE)
  process.exit(2)
}

const STEPS = ['runs', 'quorum', 'last ledger', 'signed'] as const
type Step = (typeof STEPS)[number]
type Times = Record<Step, { s: number; cpuS: number }>

async function askWithoutPause(user: HotPocketClient, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const answer = receive(user, 6)
    user.send('hello\n')
    await answer
  }
}

/** Kills the node, starts it again and watches it. */
async function measure(network: BenchNetwork, index: number): Promise<Times> {
  const { publicKey } = await network.status(index)
  await network.kill(index)
  await delay(AWAY_MS)
  const startMs = performance.now()
  await network.start(index)
  const { pid, dir } = network.nodes[index] as (typeof network.nodes)[number]
  const times: Partial<Times> = {}
  const reach = (step: Step): void => {
    times[step] ??= { s: (performance.now() - startMs) / 1000, cpuS: usageOf(pid).cpuS }
  }
  const { seq: leftAt } = await network.status(0)
  while (times.signed === undefined) {
    if (performance.now() - startMs > TIMEOUT_MS) throw new Error(`not back after ${TIMEOUT_MS / 1000} s`)
    await delay(POLL_MS)
    const status = await network.status(index).catch(() => null)
    if (status === null) continue
    reach('runs')
    if (status.quorum.present >= status.quorum.needed) reach('quorum')
    if (status.seq <= leftAt) continue
    if (status.sync === 'synced') reach('last ledger')
    const ledger = await adminRequest(dir, '/v1/ledgers/latest')
    if (ledger.seq <= leftAt || ledger.certificate?.signers.includes(publicKey) !== true) continue
    reach('last ledger')
    reach('signed')
  }
  return times as Times
}

const network = await startNetwork(nodes, { roundtime: 1000, minroundtime: 0 })
const ending = new AbortController()
try {
  const back = nodes - 1
  const users = await connectUsers({ ...network, urls: network.urls.slice(0, back) }, userCount)
  const asking = users.map((user) => askWithoutPause(user, ending.signal))
  // The measurement fails if a user stops getting answers.
  const failed = Promise.all(asking).then(() => new Promise<never>(() => {}))
  const all: Times[] = []
  for (let run = 0; run < runs; run++) {
    await Promise.race([delay(AWAY_MS), failed])
    all.push(await Promise.race([measure(network, back), failed]))
  }
  ending.abort()
  await Promise.all(asking)
  await closeUsers(users)
  const table = new Table({ head: ['s (of a processor)', ...STEPS], style: { head: [], border: [] } })
  const cell = ({ s, cpuS }: Times[Step]): string => `${s.toFixed(2)} (${cpuS.toFixed(2)})`
  for (const [run, times] of all.entries()) table.push([`run ${run + 1}`, ...STEPS.map((step) => cell(times[step]))])
  const middle = (list: number[]): number => list.sort((a, b) => a - b)[Math.floor(list.length / 2)] as number
  const median = (step: Step): Times[Step] => ({
    s: middle(all.map((times) => times[step].s)),
    cpuS: middle(all.map((times) => times[step].cpuS))
  })
  table.push(['median', ...STEPS.map((step) => cell(median(step)))])
  console.log(table.toString())
} finally {
  await network.stop()
}
