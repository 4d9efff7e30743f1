/**
 * `npm run bench year [-- --days 365]`: what an office's traffic leaves on a validator. Real nodes close the ledgers
 * of so many days without the pauses between them, which takes a few minutes for each day.
 */
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DAY_MS } from '../../src/base/duration.js'
import { formatBytes } from '../../src/base/format.js'
import { QUIET_ROUNDTIME_MS } from '../../src/model/pace.js'
import { runCli } from '../../test/helpers/cli.js'
import { waitUntil } from '../../test/helpers/wait.js'
import { parseOptions, readCount } from '../options.js'
import { closeUsers, connectUsers, startNetwork } from './network.js'
import { bytesIn } from './processes.js'

const USAGE = 'usage: npm run bench year -- [--days 365] [--orders 300] [--nodes 4]'
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    days: { type: 'string', default: '365' },
    orders: { type: 'string', default: '300' },
    nodes: { type: 'string', default: '4' }
  }
})
const days = readCount(values.days, 'days', 1)
const orders = readCount(values.orders, 'orders', 1)
/** An order takes a ledger of its own, and another that agrees on its result. */
const LEDGERS_PER_DAY = DAY_MS / QUIET_ROUNDTIME_MS + 2 * orders
const ORDER_BYTES = 1000
const TIMEOUT_MS = 6 * 3_600_000

const CONTRACT = `import { serve } from './hp-contract.mjs'
serve((request, ledger) => {
  const number = ledger.state.get('count', 0) + 1
  ledger.state.set('count', number)
  ledger.state.set('order/' + String(number).padStart(9, '0'), request.text)
  ledger.emit('orders', number)
  return number
})`

async function succeed(...args: string[]): Promise<void> {
  const { code, stderr } = await runCli(args, TIMEOUT_MS)
  if (code !== 0) throw new Error(stderr)
}

async function secondsOf(work: () => Promise<unknown>): Promise<string> {
  const startMs = performance.now()
  await work()
  return `${((performance.now() - startMs) / 1000).toFixed(1)} s`
}

const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-year-'))
try {
  const project = join(dir, 'project')
  await succeed('init', project)
  await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  const network = await startNetwork(readCount(values.nodes, 'nodes', 1), { roundtime: 1 }, project)
  try {
    const users = await connectUsers(network, 4)
    let seq = 0
    for (let day = 1; day <= days; day++) {
      for (let order = 0; order < orders; order++)
        await users[order % users.length]?.request(randomBytes(ORDER_BYTES / 2).toString('hex'))
      const isOver = async () => {
        seq = (await network.status(0)).seq
        return seq >= day * LEDGERS_PER_DAY
      }
      await waitUntil(`the end of day ${day}`, isOver, { timeoutMs: TIMEOUT_MS })
      console.error(`day ${day}: ledger ${seq}`)
    }
    await closeUsers(users)
    await Promise.all(network.nodes.map((node) => node.stop()))
    const node = network.nodes[0]?.dir as string
    console.log(`${days} days, ${days * orders} orders, ${seq} ledgers`)
    console.log(`ledger verify: ${await secondsOf(() => succeed('ledger', 'verify', node))}`)
    for (const part of ['hist/ledgers', 'state', '.']) console.log(`${part}: ${formatBytes(bytesIn(join(node, part)))}`)
    const start = async () => {
      await network.start(0)
      await waitUntil('the start', () => network.status(0).catch(() => null), { timeoutMs: TIMEOUT_MS })
    }
    console.log(`a start, until the node answers: ${await secondsOf(start)}`)
  } finally {
    await network.stop()
  }
} finally {
  await rm(dir, { recursive: true, force: true })
}
