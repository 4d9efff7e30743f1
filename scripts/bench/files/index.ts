/** `npm run bench files` measures uploads and downloads, beside another build. See docs/development/benchmarks.md. */
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { PACKAGE_DIR } from '../../../dist/base/util/package.js'
import { parseOptions, readCount } from '../../options.ts'
import { type Client, connectOnceStarted, START_MS } from '../connect.ts'
import type { Latency } from '../measures.ts'
import { startCpuClock } from '../processes.ts'
import { createDevnet } from '../rival/hp.ts'
import { prepareProcess, readBuild } from '../rival/series.ts'

type Transfer = (signal: AbortSignal) => Promise<unknown>

interface Figures {
  /** For one transfer, of all nodes and their contracts. */
  cpuMs: number
  /** The resident memory of the node that serves the transfer: its peak, and how far that is above its start. */
  peakMib: number
  grownMib: number
  other: Latency
}

type Row = Figures & { name: string; size: number }

const USAGE = `usage: npm run bench files -- [options]
  --before DIR    another built copy, with its own client and contract library
  --sizes LIST    the files' bytes (default: 10000,5000000,100000000)
  --nodes LIST    the networks' validators (default: 1,4)
  --seconds N     how long another user's requests are timed in each row (default: 5)`
const CONTRACT = `import { serve } from './hp-contract.mjs'
function handle({ text, file }, { state, files }) {
  if (file) return file.id
  return text === 'count' ? state.set('count', state.get('count', 0) + 1) : files.get(text)
}
serve(handle, { mayUpload: () => true })
`
const WARM_UP_BYTES = 5_000_000
/** Small transfers are repeated up to these bounds, because the kernel counts CPU time in steps of 10 ms. */
const REPEATS = { uploads: { bytes: 15e6, count: 20 }, downloads: { bytes: 100e6, count: 300 } }

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    before: { type: 'string' },
    sizes: { type: 'string', default: '10000,5000000,100000000' },
    nodes: { type: 'string', default: '1,4' },
    seconds: { type: 'string', default: '5' }
  }
})
const sizes = values.sizes.split(',').map((size) => readCount(size, 'sizes', 1))
const networks = values.nodes.split(',').map((count) => readCount(count, 'nodes', 1))
const seconds = readCount(values.seconds, 'seconds', 1)
const builds = [PACKAGE_DIR, ...(values.before === undefined ? [] : [readBuild('before', values.before)])]
const interrupted = prepareProcess()

function readMib(pid: number, key: 'VmRSS' | 'VmHWM'): number {
  return Number(new RegExp(`${key}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024
}

async function fetchAll(link: string, size: number, signal: AbortSignal): Promise<void> {
  const [response] = (await once(get(link, { signal }), 'response')) as [IncomingMessage]
  let received = 0
  for await (const piece of response) received += (piece as Buffer).length
  if (received !== size) throw new Error(`status ${response.statusCode}, with ${received} of ${size} bytes`)
}

/** The other user's requests cost CPU time too, so they are timed in a second pass. */
async function measure(pids: number[], bystander: Worker, repeats: number, transfer: Transfer): Promise<Figures> {
  const serving = pids[0] as number
  // This resets the peak.
  writeFileSync(`/proc/${serving}/clear_refs`, '5')
  const startMib = readMib(serving, 'VmRSS')
  const cpuClock = startCpuClock(pids)
  for (let count = 0; count < repeats; count++) await transfer(interrupted)
  const cpuMs = cpuClock() / repeats
  const peakMib = readMib(serving, 'VmHWM')

  const timed = new AbortController()
  const keepBusy = async (): Promise<void> => {
    while (!timed.signal.aborted)
      await transfer(timed.signal).catch((error: unknown) => timed.signal.aborted || Promise.reject(error))
  }
  bystander.postMessage(1000 * seconds)
  const [[other]] = await Promise.all([once(bystander, 'message').finally(() => timed.abort()), keepBusy()])
  return { cpuMs, peakMib, grownMib: peakMib - startMib, other }
}

async function* measureTransfers(client: Client, pids: number[], bystander: Worker): AsyncGenerator<Row, void> {
  const warm = await client.upload<string>(randomBytes(WARM_UP_BYTES), '')
  await client.download(warm)
  await fetchAll(await client.link(warm), WARM_UP_BYTES, interrupted)
  for (const size of sizes) {
    const rowOf = async (name: string, most: { bytes: number; count: number }, transfer: Transfer) => {
      const repeats = Math.min(most.count, Math.ceil(most.bytes / size))
      return { name, size, ...(await measure(pids, bystander, repeats, transfer)) }
    }
    const file = new Blob([randomBytes(size)])
    let id = ''
    yield await rowOf('upload', REPEATS.uploads, async (signal) => {
      id = await client.upload<string>(file, '', { signal })
    })
    // The first read after an upload updates the node's copy for reads.
    await client.read(id)
    const link = await client.link(id)
    yield await rowOf('HTTP download', REPEATS.downloads, (signal) => fetchAll(link, size, signal))
    yield await rowOf('client.download', REPEATS.downloads, (signal) =>
      client.download(id, { to: new WritableStream(), signal })
    )
  }
}

async function* play(packageDir: string, size: number): AsyncGenerator<Row, void> {
  const dir = mkdtempSync(join(tmpdir(), 'hp-p2p-bench-'))
  await using cleanUp = new AsyncDisposableStack()
  cleanUp.defer(() => rmSync(dir, { recursive: true, force: true }))
  const [main, contract] = [join(packageDir, 'dist/cli/bin.cjs'), join(dir, 'project')]
  execFileSync(process.execPath, [main, 'init', contract], { stdio: 'pipe' })
  writeFileSync(join(contract, 'bin/contract.mjs'), CONTRACT)
  const network = await createDevnet({ dir, size, fail: console.error }, { packageDir, contract, sandbox: 'on' })
  // `devnet` would start the nodes with a single-threaded garbage collector, which an operator's node does not have.
  const pids = Array.from({ length: size }, (_, index) => {
    const env = { ...process.env, HP_P2P_CFG_PUBMAXCPM: '0' }
    const node = spawn(process.execPath, [main, 'run', network.dirOf(index)], { stdio: 'ignore', env })
    const exited = once(node, 'exit')
    cleanUp.defer(async () => {
      node.kill('SIGKILL')
      await exited
    })
    return node.pid as number
  })
  const client = await connectOnceStarted(packageDir, network.urlOf(0), interrupted)
  cleanUp.defer(() => client.close())
  await client.request('count', { timeoutMs: START_MS })
  const bystander = new Worker(new URL('bystander.ts', import.meta.url), { workerData: network.urlOf(0) })
  cleanUp.defer(async () => void (await bystander.terminate()))
  await once(bystander, 'message')
  yield* measureTransfers(client, pids, bystander)
}

const print = (cells: string[]): void => console.log(`| ${cells.join(' | ')} |`)
const HEAD = ['Validators', 'Transfer', 'Bytes', 'CPU ms', 'Ratio', 'Peak MiB (growth)', 'Other user, p50/p99 ms']
print(HEAD)
print(HEAD.map(() => '---'))
for (const size of networks) {
  await using plays = new AsyncDisposableStack()
  const running = builds.map((packageDir) => plays.use(play(packageDir, size)))
  // The builds take turns in each row, because a machine's speed drifts.
  for (;;) {
    const rows: Row[] = []
    for (const each of running) {
      const { value } = await each.next()
      if (value !== undefined) rows.push(value)
    }
    const [own, before] = rows
    if (own === undefined) break
    const cell = (format: (row: Row) => string): string => rows.map(format).join(' against ')
    print([
      `${size}`,
      own.name,
      `${own.size}`,
      cell(({ cpuMs }) => `${Number(cpuMs.toPrecision(3))}`),
      before === undefined ? '' : (own.cpuMs / before.cpuMs).toFixed(2),
      cell(({ peakMib, grownMib }) => `${peakMib.toFixed(0)} (${grownMib.toFixed(0)})`),
      cell(({ other }) => `${other.p50Ms.toFixed(0)}/${other.p99Ms.toFixed(0)}`)
    ])
  }
}
