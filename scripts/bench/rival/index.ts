/** `npm run bench rival` measures hp-p2p and CometBFT in turns. The method is in docs/development/benchmarks.md. */
import { spawnSync } from 'node:child_process'
import { PACKAGE_DIR } from '../../../dist/base/util/package.js'
import { parseOptions, readCount, refuse } from '../../options.ts'
import type { System } from './cluster.ts'
import { createCometCluster } from './comet.ts'
import { createHpCluster } from './hp.ts'
import { readBuild, readCometVersion, readList, readScale, runSeries } from './series.ts'
import { type Row, SPARING_NODES_MIN } from './turn.ts'

const NAMES = ['sandbox', 'plain', 'before', 'runtime', 'cometbft'] as const
const ROWS = ['ready', 'idle', 'next', 'paused', 'rate', 'half', 'steady', 'first', 'restart'] as const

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

function defaultRows(size: number): Row[] {
  if (size <= 4) return ROWS.filter((row) => row !== 'restart' || size >= SPARING_NODES_MIN)
  return size < 16 ? ['next', 'paused'] : ['next']
}

function readRuntimeVersion(): string {
  const run = values.runtime ? spawnSync(values.runtime, ['--version'], { encoding: 'utf8' }) : null
  return run?.status === 0
    ? run.stdout.trim()
    : refuse('--runtime must name a Node.js program, such as /opt/node-24/bin/node')
}

const isGiven = (name: string): boolean => (name !== 'before' && name !== 'runtime') || values[name] !== undefined
const names = readList('systems', values.systems, NAMES) ?? NAMES.filter(isGiven)
const rows = readList('rows', values.rows, ROWS)
const sizes = values.nodes
  .split(',')
  .map((size) => readCount(size, 'nodes', rows?.includes('restart') ? SPARING_NODES_MIN : 1))
const pairs = readCount(values.pairs, 'pairs', 1)
const scale = readScale(values.scale)
const before = names.includes('before') ? readBuild('before', values.before) : ''
const runtime = names.includes('runtime') ? `, runtime ${readRuntimeVersion()}` : ''
const rival = names.includes('cometbft') ? `, CometBFT ${readCometVersion(values.cometbft)}` : ''

const SYSTEMS: Record<(typeof NAMES)[number], System> = {
  sandbox: (site) => createHpCluster(site, PACKAGE_DIR, 'on'),
  plain: (site) => createHpCluster(site, PACKAGE_DIR, 'off'),
  before: (site) => createHpCluster(site, before, 'on'),
  runtime: (site) => createHpCluster(site, PACKAGE_DIR, 'on', values.runtime),
  cometbft: (site) => createCometCluster(site, values.cometbft, 'kvstore')
}

await runSeries({
  ...{ names, sizes, pairs, scale },
  remarks: runtime + rival,
  turnOf: (name, size) => ({ system: SYSTEMS[name], rows: rows ?? defaultRows(size) })
})
