/** `npm run bench jobs [-- --runs 20]`: how long after its time a job runs on a new project's network that nobody uses. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { HotPocketClient } from '../../dist/client/node.js'
import { QUIET_ROUNDTIME_MS } from '../../src/model/pace.js'
import { runCli } from '../../test/helpers/cli.js'
import { parseOptions, readCount } from '../options.js'
import { startNetwork } from './network.js'

const { values } = parseOptions('usage: npm run bench jobs -- [--runs 20] [--nodes 4]', {
  args: process.argv.slice(3),
  options: { runs: { type: 'string', default: '20' }, nodes: { type: 'string', default: '4' } }
})
const runs = readCount(values.runs, 'runs', 1)
const count = readCount(values.nodes, 'nodes', 1)
/** A start brings a few ledgers of its own. */
const SETTLING_MS = 20_000
const CONTRACT = `import { serve } from './hp-contract.mjs'
const plan = (ledger) => ledger.schedule('ring', { at: ledger.time + 7 })
serve((_, ledger) => plan(ledger), { jobs: { ring: (job, ledger) => (ledger.emit('rung', job.time), plan(ledger)) } })
`

const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-jobs-'))
try {
  const project = join(dir, 'project')
  const { code, stderr } = await runCli(['init', project, '--template', 'node'])
  if (code !== 0) throw new Error(stderr)
  await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  const network = await startNetwork(count, { roundtime: QUIET_ROUNDTIME_MS }, project)
  try {
    await delay(SETTLING_MS)
    const client = await HotPocketClient.connect(network.urls)
    const events = await client.subscribe('rung')
    await client.request('plan')
    const { seq } = await network.status(0)
    const delays: number[] = []
    for await (const { value } of events) if (delays.push(Date.now() - 1000 * Number(value)) === runs) break
    const ledgers = (await network.status(0)).seq - seq
    await client.close()
    delays.sort((a, b) => a - b)
    console.log(`${count} validators, ${runs} runs of a job, ${ledgers} ledgers`)
    console.log(
      `from its time until a subscriber has its event: median ${delays[runs >> 1]} ms, at most ${delays.at(-1)} ms`
    )
  } finally {
    await network.stop()
  }
} finally {
  await rm(dir, { recursive: true, force: true })
}
