/**
 * `node scripts/nat-lab/main.ts`: starts four validators in the NAT lab, two of them behind NAT, lets users talk to
 * each, and prints the layout, who is connected to whom and how, and the figures. With `--seed` it plays drawn topologies
 * instead. Needs `npm run build` and root.
 */
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import Table from 'cli-table3'
import { parseOptions, readCount } from '../options.ts'
import { formatFigures, measureDirectness, measureLedgers, spreadOf } from './figures.ts'
import { Internet } from './internet.ts'
import { LabNetwork, type NodePlan } from './network.ts'
import { playTopology } from './play.ts'
import { findObstacle } from './system.ts'
import { talkAtAll } from './talk.ts'
import { describeTopology, drawTopology } from './topology.ts'

const NODES: NodePlan[] = [
  { name: 'relay' },
  { name: 'public' },
  { name: 'cone', nat: 'cone' },
  { name: 'symmetric', nat: 'symmetric' }
]
const LEDGERS = 100
const USAGE = `usage: node scripts/nat-lab/main.ts [--delay MS] [--ledgers N] [--keep]
       node scripts/nat-lab/main.ts --seed N [--seeds N] [--patience S] [--mix FILE] [--list]

  --delay MS   delay of the internet each way, default 0
  --ledgers N  ledgers to close with inputs from users at each node, default ${LEDGERS}
  --keep       leave everything running until Ctrl-C, to look around in it
  --seed N     draw a topology from this seed, check that the nodes use every path in it, and
               that they predict what the loss and the removal of each node do
  --seeds N    how many seeds to play from there, one at a time, default 1
  --patience S seconds that one step may take, default 120
  --mix FILE   every other node runs this dist/cli/bin.cjs, such as that of the last release
  --list       only describe the topologies

HP_P2P_MAIN names another build's dist/cli/bin.cjs.`

function readNumber(text: string | undefined, name: string, fallback: number): number {
  const value = text === undefined ? fallback : Number(text)
  if (!Number.isInteger(value) || value < 0 || value > 10_000) throw new Error(`--${name} must be a number up to 10000`)
  return value
}

function showNodes(network: LabNetwork): string {
  const table = new Table({
    head: ['node', 'role', 'address', 'NAT', 'seen as', 'namespace'],
    style: { head: [], border: [], compact: true }
  })
  for (const { name, role, host } of network.nodes) {
    table.push([name, role, host.address, host.nat ?? 'none', host.publicAddress, host.namespace])
  }
  return table.toString()
}

/** A row for each node: how it is connected to the others. */
async function showLinks(network: LabNetwork): Promise<string> {
  const names = network.nodes.map(({ name }) => name)
  const links = await network.links()
  const table = new Table({ head: ['from \\ to', ...names], style: { head: [], border: [], compact: true } })
  for (const from of names) {
    const cells = names.map((to) => {
      if (to === from) return ''
      const link = links.find((candidate) => candidate.from === from && candidate.to === to)
      if (link === undefined) return 'none'
      const { relayed, direction, latencyMs } = link.row
      const rtt = latencyMs === null ? '' : `, ${Math.round(latencyMs)} ms`
      return `${relayed ? 'relayed' : 'direct'} ${direction === 'outbound' ? 'out' : 'in'}${rtt}`
    })
    table.push([from, ...cells])
  }
  return table.toString()
}

function showDoors(network: LabNetwork): string {
  const lines = network.nodes.map(({ name, host, process: node }) =>
    [
      `${name}: hp-p2p peers ${node.dir}`,
      `  hp-p2p client ${node.userUrl}`,
      `  ip netns exec ${host.namespace} bash   (log: ${node.logPath})`
    ].join('\n')
  )
  return lines.join('\n')
}

async function run(interrupted: Promise<void>): Promise<void> {
  const { values } = parseOptions(USAGE, {
    options: {
      delay: { type: 'string' },
      ledgers: { type: 'string' },
      seed: { type: 'string' },
      seeds: { type: 'string', default: '1' },
      patience: { type: 'string', default: '120' },
      mix: { type: 'string' },
      list: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false }
    }
  })
  const delayMs = readNumber(values.delay, 'delay', 0)
  const ledgerCount = readNumber(values.ledgers, 'ledgers', LEDGERS)
  const obstacle = findObstacle()
  const first = readCount(values.seed ?? '1', 'seed')
  const seeds = Array.from({ length: readCount(values.seeds, 'seeds', 1) }, (_, index) => first + index)
  if (values.list) return console.log(seeds.map(describeSeed).join('\n'))
  if (obstacle !== null) throw new Error(obstacle)
  if (values.seed !== undefined || seeds.length > 1) {
    const playing = playSeeds(seeds, 1000 * readCount(values.patience, 'patience', 1), values.mix)
    return await Promise.race([playing, interrupted.then(() => Promise.reject(new Error('interrupted')))])
  }
  const dir = await realpath(await mkdtemp(join(tmpdir(), 'hp-nat-lab-')))
  const internet = await Internet.create()
  let network: LabNetwork | undefined
  try {
    network = await LabNetwork.create(internet, dir, { contract: 'counter', nodes: NODES, config: { roundtime: 500 } })
    await internet.setDelay(delayMs)
    console.log(showNodes(network))
    await Promise.race([measure(network, ledgerCount), interrupted])
    if (!values.keep) return
    console.log(`${showDoors(network)}\nCtrl-C ends it.`)
    await interrupted
  } finally {
    await network?.destroy()
    await internet.destroy()
    await rm(dir, { recursive: true, force: true, maxRetries: 3 })
  }
}

function describeSeed(seed: number): string {
  return `seed ${seed}: ${describeTopology(drawTopology(seed))}`
}

async function playSeeds(seeds: number[], patienceMs: number, mix?: string): Promise<void> {
  const failed: number[] = []
  for (const seed of seeds) {
    console.log(describeSeed(seed))
    const startMs = performance.now()
    try {
      const topology = drawTopology(seed)
      const names = topology.machines.filter((_, index) => (index + seed) % 2 === 0).map(({ name }) => name)
      const mixed = mix === undefined ? {} : { otherBuild: { main: resolve(mix), names } }
      const tally = await playTopology(topology, { patienceMs, checksPredictions: true, ...mixed })
      const figures = `${tally?.trials} stops and removals, of which ${tally?.halts} halt; ${tally?.forecasts} predictions, of which ${tally?.unknown} unknown`
      console.log(`seed ${seed} passed in ${Math.round((performance.now() - startMs) / 1000)} s: ${figures}`)
    } catch (error) {
      failed.push(seed)
      console.log(`seed ${seed} FAILED: ${(error as Error).message}`)
    }
  }
  if (failed.length > 0) throw new Error(`${failed.length} of ${seeds.length} seeds failed: ${failed.join(', ')}`)
}

async function measure(network: LabNetwork, ledgerCount: number): Promise<void> {
  await network.start()
  const firstLedgerMs = await network.waitForFirstLedger()
  await network.waitUntilReady()
  console.log(await showLinks(network))
  const names = network.nodes.map(({ name }) => name)
  const { fromSeq, answersMs } = await talkAtAll(network, names, ledgerCount)
  console.log(await showLinks(network))
  const figures = {
    firstLedgerMs,
    directness: await measureDirectness(network),
    ledgers: await measureLedgers(network, fromSeq, await network.newestSeq()),
    answers: spreadOf(answersMs)
  }
  console.log(formatFigures(`${ledgerCount} ledgers`, figures))
}

const interrupted = new Promise<void>((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => resolve())
})
try {
  await run(interrupted)
} catch (error) {
  console.error(`nat-lab: ${error instanceof Error ? error.message : error}`)
  process.exitCode = 1
}
// Pending waits for an interrupted network would keep the process alive.
process.exit()
