/** `npm run bench memory`: what one of four validators takes together with its contract and its readers. */
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { NodeProcess } from '../../dist/cli/devnet/node-process.js'
import { HotPocketClient, nodeKeyTools } from '../../dist/client/node.js'
import { MAIN } from '../../test/helpers/node-process.ts'
import { parseOptions, readCount, refuse } from '../options.ts'
import { LimitedGroup, weighTree } from './memory-use.ts'
import { type BenchNetwork, startNetwork } from './network.ts'

const USAGE = `usage: npm run bench memory -- [options]
  --project NAME  web, the template, or notes, the adapted Flask server (default: web)
  --rate N        requests a second, each followed by a read (default: 20)
  --seconds N     of each load (default: 60)
  --limit MB      runs the node in a control group of this size, which needs root`
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    project: { type: 'string', default: 'web' },
    rate: { type: 'string', default: '20' },
    seconds: { type: 'string', default: '60' },
    limit: { type: 'string' }
  }
})
const loadMs = 1000 * readCount(values.seconds, 'seconds', 1)
const perSecond = readCount(values.rate, 'rate', 1)
const READERS = 50
const SETTLING_MS = 10_000
/** Spare readers have ended by then. */
const QUIET_MS = 100_000
const SAMPLE_MS = 500

interface Visitor {
  write(): Promise<unknown>
  read(): Promise<unknown>
  close(): unknown
}

/** Makes a project in `dir`. Resolves with a function that lets a visitor in at a node. */
type Project = (dir: string) => Promise<(url: string) => Promise<Visitor>>

const run = async (cwd: string, program: string, ...args: string[]): Promise<string> =>
  (await promisify(execFile)(program, args, { cwd })).stdout

const web: Project = async (dir) => {
  await run('/', process.execPath, MAIN, 'init', dir, '--template', 'web')
  await run(dir, 'npm', 'install', '--no-audit', '--prefer-offline')
  const secret = /#join=([0-9a-f]{128})/.exec(await run(dir, 'npm', 'run', 'admin-link', '--', 'North'))?.[1] as string
  const link = { publicKey: secret.slice(64), secretKey: Buffer.from(secret, 'hex') }
  return async (url) => {
    const client = await HotPocketClient.connect(url)
    const signature = Buffer.from(await nodeKeyTools.sign(Buffer.from(`join ${client.publicKey}`), link))
    await client.request(`join ${JSON.stringify({ link: link.publicKey, signature: signature.toString('hex') })}`)
    return {
      write: () => client.request(`post ${JSON.stringify({ title: 'A notice', body: 'text '.repeat(40) })}`),
      read: () => client.read('notices'),
      close: () => client.close()
    }
  }
}

const notes: Project = async (dir) => {
  await run('/', process.execPath, MAIN, 'init', dir, '--example', 'notes')
  return async (url) => {
    const ask = async (init?: RequestInit): Promise<string> => {
      const response = await fetch(new URL('/notes', url.replace(/^ws/, 'http')), init)
      if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`)
      return await response.text()
    }
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"text": "buy milk"}' }
    return { write: () => ask(post), read: () => ask(), close: () => {} }
  }
}

const project = { web, notes }[values.project] ?? refuse(USAGE)

/** Prints the most that the node has taken during `work`. */
async function report(title: string, pid: number, work: () => Promise<string | undefined>): Promise<void> {
  let most = weighTree(pid)
  const timer = setInterval(() => {
    const now = weighTree(pid)
    if (now.bytes > most.bytes) most = now
  }, SAMPLE_MS)
  const remark = await work().finally(() => clearInterval(timer))
  console.log(`${title}: ${(most.bytes / 2 ** 20).toFixed(0)} MiB in ${most.count} processes${remark ?? ''}`)
}

/** Each request is followed by a read, as an open page does. A failure ends the run. */
async function useSteadily({ write, read }: Visitor): Promise<string> {
  const startMs = performance.now()
  const tookMs: number[] = []
  const visits: Promise<unknown>[] = []
  for (let dueMs = startMs; dueMs < startMs + loadMs; dueMs += 1000 / perSecond) {
    await delay(Math.max(0, dueMs - performance.now()))
    const visit = write().then(() => tookMs.push(performance.now() - dueMs) && read())
    visit.catch(() => {})
    visits.push(visit)
  }
  await Promise.all(visits)
  const sorted = tookMs.toSorted((a, b) => a - b)
  const at = (share: number): string => `${sorted[Math.floor(share * sorted.length)]?.toFixed(0)} ms`
  return `; all ${visits.length} answered, half within ${at(0.5)} and 99 % within ${at(0.99)}`
}

async function readWithoutPause({ read }: Visitor): Promise<string> {
  const endMs = performance.now() + loadMs
  let count = 0
  const readOn = async (): Promise<void> => {
    for (; performance.now() < endMs; count++) await read()
  }
  await Promise.all(Array.from({ length: READERS }, readOn))
  return `; ${((1000 * count) / loadMs).toFixed(0)} a second`
}

/** A control group is not charged for what a process had before it entered, so the node starts again inside. */
async function restartWithin(group: LimitedGroup, { nodes, kill }: BenchNetwork): Promise<void> {
  await kill(0)
  nodes[0] = new NodeProcess(nodes[0]?.dir as string, group.runtime)
  await nodes[0].waitUntilReady(120_000, new AbortController().signal)
}

const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-memory-'))
const group = values.limit === undefined ? null : new LimitedGroup(dir, 1e6 * readCount(values.limit, 'limit', 1))
let network: BenchNetwork | undefined
try {
  const enter = await project(join(dir, 'project'))
  // The visitor stands for many users, each of whom would have an allowance.
  network = await startNetwork(4, { pubmaxcpm: 10_000_000 }, join(dir, 'project'))
  if (group !== null) await restartWithin(group, network)
  const pid = network.nodes[0]?.pid as number
  const visitor = await enter(network.urls[0] as string)
  await visitor.write()
  await visitor.read()
  await delay(SETTLING_MS)
  await report('idle, after one request and one read', pid, async () => undefined)
  await report(`${perSecond} requests and as many reads a second`, pid, () => useSteadily(visitor))
  await report(`${READERS} reads at once`, pid, () => readWithoutPause(visitor))
  await delay(QUIET_MS)
  await report(`after ${QUIET_MS / 1000} quiet seconds`, pid, async () => undefined)
  await visitor.close()
  if (group !== null) console.log(`processes killed for lack of memory: ${group.kills}`)
  if (group !== null && group.kills > 0) process.exitCode = 1
} finally {
  await network?.stop()
  group?.remove()
  await rm(dir, { recursive: true, force: true })
}
