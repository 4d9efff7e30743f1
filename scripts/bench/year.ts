/**
 * `npm run bench year [-- --days 365]`: what an office's traffic leaves on a validator.
 *
 * Real nodes first build the state of all orders, many at a time. Their ledgers are then replaced by the history in
 * which each order came alone (year-history.ts), and the nodes go on from its end.
 */
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { formatBytes } from '../../src/base/format.js'
import { contractPaths, loadConfig } from '../../src/config/index.js'
import { Signer } from '../../src/crypto/index.js'
import { LedgerStore } from '../../src/ledger/index.js'
import type { Genesis, UserOutput } from '../../src/model/index.js'
import { runCli } from '../../test/helpers/cli.js'
import { waitUntil } from '../../test/helpers/wait.js'
import { parseOptions, readCount } from '../options.js'
import { type BenchNetwork, closeUsers, connectUsers, startNetwork } from './network.js'
import { bytesIn, cpuOfEndedChildren } from './processes.js'
import { type HistoryPlan, ORDER_BYTES, randomOrder, writeHistory } from './year-history.js'

const USAGE = 'usage: npm run bench year -- [--days 365] [--orders 300] [--nodes 4] [--keep FOLDER]'
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    days: { type: 'string', default: '365' },
    orders: { type: 'string', default: '300' },
    nodes: { type: 'string', default: '4' },
    keep: { type: 'string' }
  }
})
const days = readCount(values.days, 'days', 1)
const orders = readCount(values.orders, 'orders', 1)
/** These orders come alone. Their outputs fill more than one of the blocks that LevelDB compresses. */
const SAMPLE_ORDERS = Math.min(32, days * orders)
const ORDERS_PER_FILL = 1000
const TIMEOUT_MS = 6 * 3_600_000

const CONTRACT = `import { createHash } from 'node:crypto'
import { serve } from './hp-contract.mjs'

function add({ state }, text) {
  const number = state.get('count', 0) + 1
  state.set('count', number)
  text ??= createHash('shake256', { outputLength: ${ORDER_BYTES / 2} }).update(String(number)).digest('hex')
  state.set('order/' + String(number).padStart(9, '0'), text)
  return number
}

serve(({ text }, ledger) => {
  if (text.startsWith('fill ')) {
    for (let left = Number(text.slice(5)); left > 0; left--) add(ledger)
    return
  }
  const number = add(ledger, text)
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

const stopNodes = (network: BenchNetwork) => Promise.all(network.nodes.map((node) => node.stop()))

/** Sends the messages one after another, and waits until every node has stored the ledger that agrees on the last. */
async function send(network: BenchNetwork, messages: string[]): Promise<unknown> {
  const users = await connectUsers(network, 1)
  let answer: unknown
  for (const message of messages) answer = await users[0]?.request(message)
  const seq = users[0]?.seenSeq ?? 0
  await closeUsers(users)
  for (const index of network.nodes.keys()) {
    await waitUntil('the last ledger', async () => (await network.status(index)).seq > seq, { timeoutMs: TIMEOUT_MS })
  }
  return answer
}

async function buildState(network: BenchNetwork): Promise<void> {
  const messages = Array.from({ length: SAMPLE_ORDERS }, randomOrder)
  for (let left = days * orders - SAMPLE_ORDERS; left > 0; left -= ORDERS_PER_FILL) {
    messages.push(`fill ${Math.min(left, ORDERS_PER_FILL)}`)
  }
  await send(network, messages)
}

async function readSamples(node: string): Promise<Pick<HistoryPlan, 'genesis' | 'outputs' | 'stateRoot'>> {
  const store = await LedgerStore.open(contractPaths(node).ledgers, { log: pino({ level: 'silent' }) })
  try {
    const outputs: UserOutput[][] = []
    for (let seq = 1; seq < store.tip().seq && outputs.length < SAMPLE_ORDERS; seq++) {
      const found = await store.getOutputs(seq)
      if (found !== null && found.length > 0) outputs.push(found)
    }
    return { genesis: store.getGenesis() as Genesis, outputs, stateRoot: store.tipLink().header.result.stateRoot }
  } finally {
    await store.close()
  }
}

async function replaceHistory(nodes: string[]): Promise<void> {
  const [first, ...others] = nodes as [string, ...string[]]
  const samples = await readSamples(first)
  const validators = await Promise.all(nodes.map(async (node) => new Signer((await loadConfig(node)).keys)))
  validators.sort((a, b) => (a.publicKey < b.publicKey ? -1 : 1))
  for (const node of nodes) {
    for (const part of ['ledgers', 'checkpoints', 'delivered']) await rm(join(node, 'hist', part), { recursive: true })
  }
  await writeHistory(contractPaths(first).ledgers, { days, orders, validators, ...samples })
  for (const node of others) await cp(contractPaths(first).ledgers, contractPaths(node).ledgers, { recursive: true })
  // The journals hold votes for the ledgers that are gone.
  for (const node of nodes) await succeed('forget-votes', node)
}

async function start(network: BenchNetwork, index: number): Promise<void> {
  await network.start(index)
  const isSynced = async () => (await network.status(index).catch(() => null))?.sync === 'synced'
  await waitUntil('the start', isSynced, { timeoutMs: TIMEOUT_MS })
}

const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-year-'))
try {
  const project = join(dir, 'project')
  await succeed('init', project)
  await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  const network = await startNetwork(readCount(values.nodes, 'nodes', 1), {}, project)
  try {
    const nodes = network.nodes.map((node) => node.dir)
    const first = nodes[0] as string
    await buildState(network)
    await stopNodes(network)
    await replaceHistory(nodes)

    await Promise.all(nodes.map((_, index) => start(network, index)))
    const number = await send(network, [randomOrder()])
    if (number !== days * orders + 1) throw new Error(`the next order has got the number ${number}`)
    console.log(`${days} days, ${days * orders} orders, ${(await network.status(0)).seq} ledgers`)
    await network.nodes[0]?.stop()
    console.log(`a restart, until the node is synced: ${await secondsOf(() => start(network, 0))}`)
    await stopNodes(network)
    for (const part of ['hist/ledgers', 'state', '.'])
      console.log(`${part}: ${formatBytes(bytesIn(join(first, part)))}`)
    if (values.keep !== undefined) {
      for (const [index, node] of nodes.entries())
        await cp(node, join(values.keep, `node${index + 1}`), { recursive: true })
    }
    const cpuBefore = cpuOfEndedChildren()
    const elapsed = await secondsOf(() => succeed('ledger', 'verify', first))
    console.log(`ledger verify: ${elapsed}, with ${(cpuOfEndedChildren() - cpuBefore).toFixed(1)} s of CPU time`)
  } finally {
    await network.stop()
  }
} finally {
  await rm(dir, { recursive: true, force: true })
}
