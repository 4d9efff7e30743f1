/** `npm run bench bank` measures a bank on each library, and CometBFT, in turns. The method is in docs/development/benchmarks.md. */
import { resolve } from 'node:path'
import { PACKAGE_DIR } from '../../../dist/base/package.js'
import { BANK_NAMES } from '../../../test/helpers/bank.js'
import { parseOptions, readCount, refuse } from '../../options.js'
import type { Cluster, Site } from '../rival/cluster.js'
import { createCometCluster } from '../rival/comet.js'
import { readBefore, readCometVersion, readList, readScale, runSeries } from '../rival/series.js'
import type { Labels } from '../rival/table.js'
import { SPARING_NODES_MIN } from '../rival/turn.js'
import { createBankCluster } from './cluster.js'
import { buildApplication, createCometBank } from './comet.js'
import { type BankSystem, isRival, parseSystem, RIVALS } from './systems.js'

const ROWS = ['ready', 'next', 'paused', 'rate', 'read', 'reads', 'down'] as const
const LABELS: Labels = {
  nextP50Ms: 'answer, next at once, p50, ms',
  nextP99Ms: 'answer, next at once, p99, ms',
  pausedP50Ms: 'answer, with pauses, p50, ms',
  downMeanMs: 'one down, next at once, mean, ms',
  downP99Ms: 'one down, next at once, p99, ms',
  downPausedMeanMs: 'one down, with pauses, mean, ms',
  inputsPerS: 'transfers/s',
  readP50Ms: 'a read, p50, ms',
  readCpuMs: 'CPU of all nodes for one read, ms',
  readsPerS: 'reads/s'
}
/** One node may take so long to open and add up one account. */
const ACCOUNT_MS = 0.2

const USAGE = `usage: npm run bench bank -- [options]
  --systems LIST   of ${[...BANK_NAMES, ...RIVALS].join()} (default: all, also on --before)
                   node-before runs on --before, node-unsigned signs no requests, and node:1000000 has so many accounts
  --cometbft FILE  CometBFT's program (default: cometbft on the PATH)
  --abci FILE      the program of comet-bank (default: Go builds it from scripts/bench/bank/abci)
  --before DIR     a built copy of another release
  --nodes LIST     sizes of the networks (default: 4)
  --accounts N     accounts that are opened before the measurement (default: 100000)
  --keep DIR       keeps hp-p2p's networks there, so that later turns and runs find their accounts open
  --delay MS       delays all bytes between the nodes, each way
  --rows LIST      of ${ROWS.join()} (default: next,paused,rate,read,reads; with --delay next,paused,down)
  --window N       transfers that each of the 50 users keeps under way (default: 64)
  --pairs N        turns of each system (default: 3)
  --scale X        multiplies all durations (default: 1)
  --save FILE      writes the figures of every turn there as they come, for npm run bench chart`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    systems: { type: 'string' },
    cometbft: { type: 'string', default: 'cometbft' },
    abci: { type: 'string' },
    before: { type: 'string' },
    nodes: { type: 'string', default: '4' },
    accounts: { type: 'string', default: '100000' },
    keep: { type: 'string' },
    delay: { type: 'string' },
    rows: { type: 'string' },
    window: { type: 'string', default: '64' },
    pairs: { type: 'string', default: '3' },
    scale: { type: 'string', default: '1' },
    save: { type: 'string' }
  }
})

function readSystem(name: string): BankSystem {
  try {
    return parseSystem(name)
  } catch (error) {
    return refuse((error as Error).message)
  }
}

const withBefore = (bank: string): string[] => (values.before === undefined ? [bank] : [bank, `${bank}-before`])
const names = [...new Set(values.systems?.split(',') ?? [...BANK_NAMES.flatMap(withBefore), ...RIVALS])]
const systems = names.map(readSystem)
const delayMs = values.delay === undefined ? undefined : readCount(values.delay, 'delay', 1)
const rows =
  readList('rows', values.rows, ROWS) ??
  (delayMs === undefined ? ['next', 'paused', 'rate', 'read', 'reads'] : ['next', 'paused', 'down'])
if (rows.includes('down') && delayMs === undefined)
  refuse("the row down needs --delay, which CometBFT's timeouts follow")
if (values.keep !== undefined && delayMs !== undefined)
  refuse('--delay cannot go with --keep, since a kept node remembers the undelayed way to its peers')
const sizes = values.nodes
  .split(',')
  .map((size) => readCount(size, 'nodes', rows.includes('down') ? SPARING_NODES_MIN : 1))
const pairs = readCount(values.pairs, 'pairs', 1)
const scale = readScale(values.scale)
const defaultAccounts = readCount(values.accounts, 'accounts', 1)
const window = readCount(values.window, 'window', 1)
const before = systems.some(({ isBefore }) => isBefore) ? readBefore(values.before) : ''
const rivals = names.filter((name) => isRival(parseSystem(name).bank))
const version = rivals.length > 0 ? `, CometBFT ${readCometVersion(values.cometbft)}` : ''
const application = systems.some(({ bank }) => bank === 'comet-bank') ? (values.abci ?? buildApplication()) : ''

function createCluster(name: string, site: Site): Promise<Cluster> {
  const { bank, isBefore, isUnsigned, accounts = defaultAccounts } = parseSystem(name)
  if (bank === 'cometbft') return createCometCluster(site, values.cometbft, 'persistent_kvstore')
  if (bank === 'comet-bank') return createCometBank(site, values.cometbft, application, accounts)
  const keepIn = values.keep && resolve(values.keep, `${name.split(':')[0]}-${accounts}-${site.size}`)
  const packageDir = isBefore ? before : PACKAGE_DIR
  return createBankCluster(site, { name: bank, accounts, window, packageDir, isUnsigned, keepIn })
}

await runSeries({
  ...{ names, sizes, pairs, scale, delayMs },
  bases: rivals,
  labels: LABELS,
  save: values.save,
  remarks: `${version}; --accounts ${defaultAccounts} --window ${window}`,
  turnOf: (name, size) => ({
    rows,
    setupMs: size * (parseSystem(name).accounts ?? defaultAccounts) * ACCOUNT_MS,
    system: (site) => createCluster(name, site)
  })
})
