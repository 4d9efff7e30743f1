/**
 * `npm run bench steady` loads the SQLite bank of two builds at the same time, each with one validator.
 *
 * `bench bank` freezes a network between its turns. A machine that drops idle pages from its cache then reads a large
 * database from the disk in every turn. Here nothing rests, and both builds meet the same speed of the machine.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { PACKAGE_DIR } from '../../../dist/base/util/package.js'
import { parseOptions, readCount, refuse } from '../../options.ts'
import type { Cluster } from '../rival/cluster.ts'
import { CROWD, Loads } from '../rival/loads.ts'
import { prepareProcess, readBuild } from '../rival/series.ts'
import { Cache } from './cache.ts'
import { createBankCluster } from './cluster.ts'

const WARM_UP_MS = 8000
const WINDOW = 64
const USAGE = `usage: npm run bench steady -- --before DIR [options]
  --before DIR    another built copy, such as the last release
  --accounts N    each takes 200 bytes (default: 5000000)
  --seconds N     (default: 25)
  --cache DIR     keeps the filled databases (default: ~/.cache/hp-p2p-bench)`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    before: { type: 'string' },
    accounts: { type: 'string', default: '5000000' },
    seconds: { type: 'string', default: '25' },
    cache: { type: 'string', default: join(homedir(), '.cache/hp-p2p-bench') }
  }
})
const builds = { this: PACKAGE_DIR, before: readBuild('before', values.before ?? refuse('--before is missing')) }
const accounts = readCount(values.accounts, 'accounts', 1)
const seconds = readCount(values.seconds, 'seconds', 1)
const database = new Cache(resolve(values.cache)).database(accounts)

const failure = new AbortController()
const signal = AbortSignal.any([failure.signal, prepareProcess()])
const over = new AbortController()
const base = await mkdtemp(join(tmpdir(), 'hp-p2p-steady-'))
const clusters: Cluster[] = []

async function start(name: string, packageDir: string) {
  const dir = await mkdtemp(join(base, name))
  const site = { dir, size: 1, delayMs: undefined, ended: over.signal, fail: (error: Error) => failure.abort(error) }
  const cluster = await createBankCluster(site, { name: 'sqlite', accounts, window: WINDOW, packageDir, database })
  clusters.push(cluster)
  const loads = new Loads(cluster, signal)
  await loads.start()
  return { name, loads, users: await cluster.connectCrowd(CROWD) }
}

async function measure(): Promise<void> {
  const networks = await Promise.all(Object.entries(builds).map(([name, dir]) => start(name, dir)))
  const load = (ms: number) =>
    Promise.all(networks.map(async ({ name, loads, users }) => ({ name, ...(await loads.burst(users, ms)) })))
  await load(WARM_UP_MS)
  const results = await load(1000 * seconds)
  for (const cluster of clusters) await cluster.audit?.()
  for (const { name, count, seconds, cpuMs } of results) {
    console.log(
      `${name}: ${Math.round(count / seconds)} transfers a second, ${(cpuMs / count).toFixed(3)} ms of CPU each`
    )
  }
}

try {
  await Promise.race([
    measure(),
    new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  ])
} catch (error) {
  console.error(`no figures: ${(error as Error).message}`)
  process.exitCode = 1
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()))
  over.abort()
  await rm(base, { recursive: true, force: true, maxRetries: 3 })
}
