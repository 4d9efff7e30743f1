/** `npm run bench rival` measures hp-p2p and CometBFT in turns. The method is in docs/development/rival.md. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { cpus } from 'node:os'
import { join, resolve } from 'node:path'
import { PACKAGE_DIR } from '../../../dist/base/package.js'
import { parseOptions, readCount, refuse } from '../../options.js'
import type { System } from './cluster.js'
import { createCometCluster } from './comet.js'
import { createHpCluster } from './hp.js'
import { type Figures, formatTable, type Sample } from './table.js'
import { ROWS, type Row, runTurn } from './turn.js'

const NAMES = ['sandbox', 'plain', 'before', 'runtime', 'cometbft'] as const
/** A smaller network has no quorum while a node is down. */
const RESTART_NODES_MIN = 4

const USAGE = `usage: npm run bench rival -- [options]
  --cometbft FILE  CometBFT's program (default: cometbft on the PATH)
  --before DIR     another built copy of hp-p2p, to be measured with its sandbox
  --runtime FILE   another Node.js, on which this copy is measured with its sandbox
  --systems LIST   of ${NAMES.join()}; ratios are to the last one (default: all)
  --nodes LIST     sizes of the networks (default: 4,7,16)
  --rows LIST      of ${ROWS.join()} (default: all up to 4 nodes, latency above)
  --pairs N        turns of each system (default: 3)
  --scale X        multiplies all durations (default: 1)`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    cometbft: { type: 'string', default: 'cometbft' },
    before: { type: 'string' },
    runtime: { type: 'string' },
    systems: { type: 'string' },
    nodes: { type: 'string', default: '4,7,16' },
    rows: { type: 'string' },
    pairs: { type: 'string', default: '3' },
    scale: { type: 'string', default: '1' }
  }
})

function readList<T extends string>(option: 'systems' | 'rows', known: readonly T[]): T[] | undefined {
  return values[option]
    ?.split(',')
    .map((word) => known.find((name) => name === word) ?? refuse(`--${option} takes ${known.join()}, not ${word}`))
}

function defaultRows(size: number): Row[] {
  if (size <= 4) return ROWS.filter((row) => row !== 'restart' || size >= RESTART_NODES_MIN)
  return size < 16 ? ['next', 'paused'] : ['next']
}

function readCometVersion(): string {
  const { status, stdout } = spawnSync(values.cometbft, ['version'], { encoding: 'utf8' })
  if (status === 0) return stdout.trim()
  return refuse(`cannot run ${values.cometbft}. Install CometBFT with
  go install github.com/cometbft/cometbft/cmd/cometbft@v0.40.1
and give --cometbft "$(go env GOPATH)/bin/cometbft", or leave it out with --systems sandbox,plain`)
}

function readRuntimeVersion(): string {
  const run = values.runtime ? spawnSync(values.runtime, ['--version'], { encoding: 'utf8' }) : null
  return run?.status === 0
    ? run.stdout.trim()
    : refuse('--runtime must name a Node.js program, such as /opt/node-24/bin/node')
}

const isGiven = (name: string): boolean => (name !== 'before' && name !== 'runtime') || values[name] !== undefined
const names = readList('systems', NAMES) ?? NAMES.filter(isGiven)
const rows = readList('rows', ROWS)
const sizes = values.nodes
  .split(',')
  .map((size) => readCount(size, 'nodes', rows?.includes('restart') ? RESTART_NODES_MIN : 1))
const pairs = readCount(values.pairs, 'pairs', 1)
const scale = Number(values.scale)
if (!(scale > 0 && scale <= 1000)) refuse(`--scale ${values.scale} is not a number above 0 and up to 1000`)
const before = resolve(values.before ?? '')
if (names.includes('before') && (values.before === undefined || !existsSync(join(before, 'dist/cli/bin.cjs')))) {
  refuse('--before must name a copy of hp-p2p in which npm run build has run')
}
const runtime = names.includes('runtime') ? `, runtime ${readRuntimeVersion()}` : ''
const rival = names.includes('cometbft') ? `, CometBFT ${readCometVersion()}` : ''

const SYSTEMS: Record<(typeof NAMES)[number], System> = {
  sandbox: (site) => createHpCluster(site, PACKAGE_DIR, 'on'),
  plain: (site) => createHpCluster(site, PACKAGE_DIR, 'off'),
  before: (site) => createHpCluster(site, before, 'on'),
  runtime: (site) => createHpCluster(site, PACKAGE_DIR, 'on', values.runtime),
  cometbft: (site) => createCometCluster(site, values.cometbft)
}

// Node.js would parse these certificates at every start of a node, and no node here uses TLS.
delete process.env.NODE_EXTRA_CA_CERTS
const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interruption.abort(new Error('interrupted')))
const samples: Sample[] = []

async function measure(name: (typeof NAMES)[number], size: number): Promise<void> {
  const interrupted = interruption.signal
  if (interrupted.aborted) return
  const report = (figures: Figures): void => {
    const sample = { system: name, nodes: size, ...figures }
    samples.push(sample)
    console.error(JSON.stringify(sample, (_, value) => (typeof value === 'number' ? Number(value.toFixed(2)) : value)))
  }
  try {
    await runTurn({ system: SYSTEMS[name], size, rows: rows ?? defaultRows(size), scale, interrupted, report })
  } catch (error) {
    console.error(`${name} with ${size} nodes failed: ${(error as Error).message}`)
    process.exitCode = 1
  }
}

for (const size of sizes) {
  for (let pair = 0; pair < pairs; pair++) for (const name of names) await measure(name, size)
}
const machine = `${cpus().length} cores (${cpus()[0]?.model}), Node.js ${process.version}${runtime}${rival}`
console.log(`${machine}; --pairs ${pairs} --scale ${scale}\n\n${formatTable(samples, names, pairs)}`)
