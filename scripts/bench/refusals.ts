/** Measures what a flood of refused requests adds to the history of a closed network, and to a member's latency. */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import Table from 'cli-table3'
import { PACKAGE_DIR } from '../../dist/base/util/package.js'
import { parseOptions, readCount } from '../options.ts'
import { type Client, connectOnceStarted, START_MS } from './connect.ts'
import { latencyOf } from './measures.ts'
import { localAddressOf } from './rival/cluster.ts'
import { createDevnet } from './rival/hp.ts'
import { prepareProcess, readBuild } from './rival/series.ts'

const USAGE = `usage: npm run bench attack -- --on refusals [options]
  --before DIR    another built copy, such as the last release
  --seconds N     of the flood (default: 20)
  --rate N        refused requests a second (default: 40)
  --addresses N   of the strangers, on loopback (default: 64)
  --nodes N       validators; the strangers and the member use the first (default: 4)`

const KIB = 1024
const SIZES = [8 * KIB, 8 * KIB, 8 * KIB, 256 * KIB]
const MEMBER_PAUSE_MS = 50
const QUIET_MS = 4000
const PASSWORD = 'password'
const CONTRACT = `import { Refusal, serve } from './hp-contract.mjs'
const isMember = ({ text }) => text === '${PASSWORD}'
function handle(request, { state }) {
  if (!isMember(request)) throw new Refusal('members only')
  state.set('count', state.get('count', 0) + 1)
  return 'done'
}
serve(handle, { gate: isMember })
`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    on: { type: 'string' },
    before: { type: 'string' },
    seconds: { type: 'string', default: '20' },
    rate: { type: 'string', default: '40' },
    addresses: { type: 'string', default: '64' },
    nodes: { type: 'string', default: '4' }
  }
})
const seconds = readCount(values.seconds, 'seconds', 1)
const rate = readCount(values.rate, 'rate', 1)
const addresses = readCount(values.addresses, 'addresses', 1)
const size = readCount(values.nodes, 'nodes', 1)
const contenders = [
  { name: 'this', packageDir: PACKAGE_DIR, hasGate: false },
  { name: 'this, with a gate', packageDir: PACKAGE_DIR, hasGate: true }
]
if (values.before !== undefined)
  contenders.push({ name: 'before', packageDir: readBuild('before', values.before), hasGate: false })
const interrupted = prepareProcess()

const runCli = (packageDir: string, ...args: string[]) =>
  promisify(execFile)(process.execPath, [join(packageDir, 'dist/cli/bin.cjs'), ...args])

async function writeProject(project: string, packageDir: string, hasGate: boolean): Promise<void> {
  await runCli(packageDir, 'init', project)
  await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  const path = join(project, 'contract.json')
  if (hasGate) await writeFile(path, JSON.stringify({ ...JSON.parse(await readFile(path, 'utf8')), gate: true }))
}

/** The node signs each post under a new key. Resolves with the status, or with the code of a broken connection. */
function post(url: string, localAddress: string, body: string): Promise<string> {
  return new Promise((resolve) => {
    request(`${url.replace('ws', 'http')}/v1/request`, { method: 'POST', localAddress, agent: false }, (response) =>
      response.resume().on('close', () => resolve(String(response.statusCode)))
    )
      .on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? 'error'))
      .end(body)
  })
}

/** Sends at a fixed rate, whatever the node answers, so that all contenders get the same bytes. */
async function flood(url: string): Promise<{ bytes: number; statuses: string[] }> {
  const posts: Promise<string>[] = []
  const startMs = performance.now()
  let bytes = 0
  for (let count = 0; count < seconds * rate; count++) {
    await delay(Math.max(0, startMs + (1000 * count) / rate - performance.now()), undefined, { signal: interrupted })
    const body = randomBytes(0.75 * (SIZES[count % SIZES.length] as number)).toString('base64')
    bytes += body.length
    posts.push(post(url, localAddressOf(Math.floor(count / SIZES.length) % addresses), body))
  }
  return { bytes, statuses: await Promise.all(posts) }
}

async function timeMember(member: Client, until: Promise<unknown>): Promise<string> {
  let isOver = false
  const end = () => (isOver = true)
  until.then(end, end)
  const times: number[] = []
  do {
    const startMs = performance.now()
    await member.request(PASSWORD)
    times.push(performance.now() - startMs)
    await delay(MEMBER_PAUSE_MS)
  } while (!isOver)
  const { p50Ms, p99Ms } = latencyOf(times)
  return `${p50Ms.toFixed(0)} / ${p99Ms.toFixed(0)} ms`
}

const inMib = (bytes: number): string => `${(bytes / KIB / KIB).toFixed(1)} MiB`

async function play(dir: string, { name, packageDir, hasGate }: (typeof contenders)[number]): Promise<string[]> {
  const contract = join(dir, 'project')
  await writeProject(contract, packageDir, hasGate)
  const fail = (error: Error): void => {
    console.error(error.message)
    process.exitCode = 1
  }
  const network = await createDevnet({ dir, size, fail }, { packageDir, contract, sandbox: 'on' })
  const measureHistory = async (file: string): Promise<number> => {
    await runCli(packageDir, 'ledger', 'export', network.dirOf(0), join(dir, file))
    return (await stat(join(dir, file))).size
  }
  let member: Client | undefined
  try {
    for (let node = 0; node < size; node++) network.start(node)
    const url = network.urlOf(0)
    member = await connectOnceStarted(packageDir, url, interrupted)
    await member.request(PASSWORD, { timeoutMs: START_MS })
    const quiet = await timeMember(member, delay(QUIET_MS))
    const bytesBefore = await measureHistory('before.hpl')
    const flooding = flood(url)
    const [flooded, { bytes, statuses }] = await Promise.all([timeMember(member, flooding), flooding])
    const newcomer = await post(url, localAddressOf(addresses), PASSWORD)
    const growth = (await measureHistory('after.hpl')) - bytesBefore
    const counts = [...Map.groupBy(statuses, (status) => status)].map(([status, all]) => `${status}: ${all.length}`)
    return [name, inMib(bytes), counts.sort().join('\n'), inMib(growth), quiet, flooded, newcomer]
  } finally {
    await member?.close()
    await network.stop()
  }
}

const head = ['build', 'sent', 'statuses', 'history grew', 'member p50 / p99', 'in the flood', "new user's status"]
const table = new Table({ head, style: { head: [], border: [] } })
for (const contender of contenders) {
  const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-bench-'))
  try {
    table.push(await play(dir, contender))
  } finally {
    await rm(dir, { recursive: true, force: true })
  }
}
console.log(table.toString())
console.log("The growth includes the member's own requests.")
