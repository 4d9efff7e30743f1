/**
 * `npm run bench ahead` measures what starting interpreters ahead gains from input to answer. Two networks differ only in
 * `startahead`, and answer in turns, so that a change of the machine's speed meets both.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { parseOptions, readCount } from '../options.ts'
import { latencyOf, measureLatency } from './measures.ts'
import { type BenchNetwork, closeUsers, connectUsers, startNetwork } from './network.ts'

/** A pause has a random length up to `roundtime`, so that inputs meet the idle ledgers' executions as users' do. */
const PAUSE_MAX_MS = 1000
const AT_ONCE = 3

const { values } = parseOptions('usage: npm run bench ahead -- [--nodes 1] [--pairs 30] [--contract echo-node]', {
  args: process.argv.slice(3),
  options: {
    nodes: { type: 'string', default: '1' },
    pairs: { type: 'string', default: '30' },
    contract: { type: 'string', default: 'echo-node' }
  }
})
const nodes = readCount(values.nodes, 'nodes', 1)
const pairs = readCount(values.pairs, 'pairs', 1)
// Node.js would parse these certificates at every start.
delete process.env.NODE_EXTRA_CA_CERTS

const networks: BenchNetwork[] = []
try {
  const sides = []
  for (const startahead of [true, false]) {
    const network = await startNetwork(nodes, { sandbox: 'on', startahead }, values.contract)
    networks.push(network)
    const users = await connectUsers(network, 1)
    for (const user of users) await measureLatency(user, AT_ONCE)
    sides.push({ users, paused: [] as number[], next: [] as number[] })
  }
  for (let pair = 0; pair < pairs; pair++) {
    for (const { users, paused, next } of sides) {
      await delay(Math.random() * PAUSE_MAX_MS)
      for (const user of users) {
        paused.push((await measureLatency(user, 1)).p50Ms)
        next.push((await measureLatency(user, AT_ONCE)).p50Ms)
      }
    }
  }
  console.log('| Answer, p50 | Started ahead | Not | Gain |\n|---|---|---|---|')
  for (const [row, label] of [
    ['paused', 'After a pause'],
    ['next', 'The next at once']
  ] as const) {
    const [ahead = 0, fresh = 0] = sides.map((side) => latencyOf(side[row]).p50Ms)
    console.log(
      `| ${label} | ${ahead.toFixed(0)} ms | ${fresh.toFixed(0)} ms | ${(100 * (1 - ahead / fresh)).toFixed(0)} % |`
    )
  }
  await closeUsers(sides.flatMap(({ users }) => users))
} finally {
  await Promise.all(networks.map((network) => network.stop()))
}
