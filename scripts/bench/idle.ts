/** `npm run bench idle [-- --minutes 60]`: what a new project's network costs each node while nobody uses it. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { QUIET_ROUNDTIME_MS } from '../../src/base/model/pace.ts'
import { runCli } from '../../test/helpers/cli.ts'
import { waitUntil } from '../../test/helpers/wait.ts'
import { parseOptions, readCount } from '../options.ts'
import { startNetwork } from './network.ts'
import { bytesIn, measureLoad } from './processes.ts'

const USAGE = `usage: npm run bench idle -- [--minutes 60] [--roundtime ${QUIET_ROUNDTIME_MS}] [--nodes 4] [--job]`
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    minutes: { type: 'string', default: '60' },
    roundtime: { type: 'string', default: `${QUIET_ROUNDTIME_MS}` },
    nodes: { type: 'string', default: '4' },
    job: { type: 'boolean', default: false }
  }
})
const minutes = readCount(values.minutes, 'minutes', 1)
const roundtime = readCount(values.roundtime, 'roundtime', 1)
const count = readCount(values.nodes, 'nodes', 1)
/** A start brings a few ledgers of its own, and a scrub. */
const SETTLING_MS = 20_000
/** A job that is scheduled, and not due within the run, should cost nothing. */
const WITH_JOB = `import { serve } from './hp-contract.mjs'
serve(() => {}, { migrations: [(ledger) => ledger.schedule('later', { at: ledger.time + 86400 })], jobs: { later() {} } })
`

const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-idle-'))
try {
  const project = join(dir, 'project')
  const { code, stderr } = await runCli(['init', project, '--template', 'node'])
  if (code !== 0) throw new Error(stderr)
  if (values.job) await writeFile(join(project, 'bin/contract.mjs'), WITH_JOB)
  const network = await startNetwork(count, { roundtime }, project)
  try {
    await delay(SETTLING_MS)
    const node = network.nodes[0]?.dir as string
    /** Samples are taken just after a ledger, so that they are a whole number of rounds apart. */
    const sample = async () => {
      const { seq: before } = await network.status(0)
      const options = { timeoutMs: 2 * roundtime + 60_000, everyMs: 1000 }
      await waitUntil('a ledger', async () => (await network.status(0)).seq > before, options)
      const { seq, lclTimeMs } = await network.status(0)
      const bytes = ['hist/ledgers', 'hist/journal', '.'].map((path) => bytesIn(join(node, path)))
      return { seq, timeMs: lclTimeMs as number, bytes }
    }
    const first = await sample()
    const { load } = await measureLoad(network.pids, () => delay(minutes * 60_000))
    const last = await sample()
    const days = (last.timeMs - first.timeMs) / 86_400_000
    const [ledgers = 0, journal = 0, all = 0] = last.bytes.map((bytes, at) => bytes - (first.bytes[at] as number))
    const perDay = (bytes: number): string => `${(bytes / days / 1e6).toFixed(2)} MB a day`
    console.log(`${count} validators, ${last.seq - first.seq} ledgers in ${Math.round(days * 86_400)} s`)
    console.log(`ledger store: ${perDay(ledgers)}`)
    console.log(`journal of votes, which is emptied at 4 MiB: ${perDay(journal)}`)
    console.log(`all other files: ${perDay(all - ledgers - journal)}`)
    console.log(`CPU time of a node and its contract: ${(36 * load.cpuPercent).toFixed(0)} s an hour`)
  } finally {
    await network.stop()
  }
} finally {
  await rm(dir, { recursive: true, force: true })
}
