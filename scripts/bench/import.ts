/** Measures the CPU time of an import by `client --lines`, and of uploads by the command and by the Python client. */
import { execFile } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import Table from 'cli-table3'
import { formatBytes } from '../../dist/base/util/format.js'
import { PACKAGE_DIR } from '../../dist/base/util/package.js'
import { parseConfigText, readConfigText, writeConfig } from '../../dist/config/index.js'
import { parseOptions, readCount } from '../options.ts'
import { endedChildrenMs, startCpuClock } from './processes.ts'
import { createDevnet } from './rival/hp.ts'
import { prepareProcess, readBuild } from './rival/series.ts'

const USAGE = `usage: npm run bench import -- [options]
  --before DIR    another built copy, such as the last release; it only imports lines
  --lines N       (default: 5000)
  --sizes LIST    of the uploaded files, in kB, or none (default: 10,5000,100000)
  --nodes LIST    numbers of validators (default: 1,4)`

const ACCOUNTS = { all: 100_000, perRequest: 10_000 }
const START_MS = 120_000
/** The nodes finish a ledger after they have answered it. */
const REST_MS = 300
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ text, file }, { state }) => {
  if (file) return file.size
  const [verb, a, b] = text.split(' ')
  if (verb === 'open') for (let n = +a; n < +b; n++) state.set('a/' + String(n).padStart(8, '0'), 1000)
  else state.set('a/' + a.padStart(8, '0'), +b)
  return 1
}, { mayUpload: () => true })
`
const PYTHON_UPLOAD = 'import sys, hp_client; print(hp_client.Client(sys.argv[1]).upload(sys.argv[2]))'

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    before: { type: 'string' },
    lines: { type: 'string', default: '5000' },
    sizes: { type: 'string', default: '10,5000,100000' },
    nodes: { type: 'string', default: '1,4' }
  }
})
const readCounts = (list: string, name: string) => list.split(',').map((each) => readCount(each, name, 1))
const lineCount = readCount(values.lines, 'lines', 1)
const fileSizes = values.sizes === 'none' ? [] : readCounts(values.sizes, 'sizes').map((kb) => kb * 1000)
const networkSizes = readCounts(values.nodes, 'nodes')
const builds = [{ name: 'this', packageDir: PACKAGE_DIR, fileSizes }]
if (values.before !== undefined)
  builds.push({ name: 'before', packageDir: readBuild('before', values.before), fileSizes: [] })
const signal = prepareProcess()

async function run(program: string, args: string[], input = ''): Promise<string> {
  const env = { ...process.env, PYTHONPATH: join(PACKAGE_DIR, 'dist/sdk'), PYTHONDONTWRITEBYTECODE: '1' }
  const running = promisify(execFile)(program, args, { env, signal, maxBuffer: Number.POSITIVE_INFINITY })
  running.child.stdin?.on('error', () => {}).end(input)
  return (await running).stdout
}

/** Returns the CPU time of the nodes with their contracts, that of the client, and the elapsed time. */
async function measure(pids: number[], expected: string, work: () => Promise<string>): Promise<string[]> {
  await delay(REST_MS)
  const [nodesMs, earlierMs, startMs] = [startCpuClock(pids), endedChildrenMs(), performance.now()]
  if ((await work()) !== expected) throw new Error('the answers are wrong')
  const tookMs = performance.now() - startMs
  await delay(REST_MS)
  return [nodesMs(), endedChildrenMs() - earlierMs, tookMs].map((ms) => (ms / 1000).toFixed(2))
}

async function play(dir: string, size: number, build: (typeof builds)[number]): Promise<string[][]> {
  const { packageDir } = build
  const runCli = (args: string[], input?: string) =>
    run(process.execPath, [join(packageDir, 'dist/cli/bin.cjs'), ...args], input)
  const contract = join(dir, 'project')
  await runCli(['init', contract])
  await writeFile(join(contract, 'bin/contract.mjs'), CONTRACT)
  const fail = (error: Error): void => {
    console.error(error.message)
    process.exitCode = 1
  }
  const network = await createDevnet({ dir, size, fail }, { packageDir, contract, sandbox: 'on' })
  const url = network.urlOf(0)
  const client = (args: string[], input?: string) => runCli(['client', url, '--timeout', '120', ...args], input)
  try {
    for (let node = 0; node < size; node++) {
      // Unlike a devnet, a project's real network takes only signed inputs.
      const config = parseConfigText((await readConfigText(network.dirOf(node))).text)
      await writeConfig(network.dirOf(node), { ...config, unsignedinputs: 'off' })
      network.start(node)
    }
    for (const endMs = performance.now() + START_MS; ; await delay(250, undefined, { signal })) {
      if (await client(['--request', 'open 0 1']).catch(() => false)) break
      if (performance.now() > endMs) throw new Error('the network has not started')
    }
    for (let first = 0; first < ACCOUNTS.all; first += ACCOUNTS.perRequest)
      await client(['--request', `open ${first} ${first + ACCOUNTS.perRequest}`])
    const pids = network.pids()
    const lines = Array.from({ length: lineCount }, () => `pay ${randomInt(ACCOUNTS.all)} 5\n`).join('')
    const rows = [
      [`${lineCount} lines`, ...(await measure(pids, '1\n'.repeat(lineCount), () => client(['--lines'], lines)))]
    ]
    const file = join(dir, 'file')
    const uploads = {
      command: () => client(['--upload', file]),
      Python: () => run('python3', ['-c', PYTHON_UPLOAD, url, file])
    }
    for (const bytes of build.fileSizes) {
      await writeFile(file, randomBytes(bytes))
      for (const [name, upload] of Object.entries(uploads))
        rows.push([`${formatBytes(bytes)}, ${name}`, ...(await measure(pids, `${bytes}\n`, upload))])
    }
    return rows
  } finally {
    await network.stop()
  }
}

const head = ['validators', 'build', 'work', 'CPU of nodes and contracts (s)', 'CPU of client (s)', 'elapsed (s)']
const table = new Table({ head, style: { head: [], border: [], compact: true } })
for (const size of networkSizes) {
  for (const build of builds) {
    const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-bench-'))
    try {
      for (const row of await play(dir, size, build)) table.push([size, build.name, ...row])
    } finally {
      await rm(dir, { recursive: true, force: true })
    }
  }
}
console.log(table.toString())
