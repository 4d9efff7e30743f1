/** `npm run bench bank` compares a bank on two builds and on CometBFT. The method is in docs/development/benchmarks.md. */
import { createHash } from 'node:crypto'
import { appendFileSync, readdirSync, readFileSync } from 'node:fs'
import { availableParallelism, cpus, homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { PACKAGE_DIR } from '../../../dist/base/util/package.js'
import { parseOptions, readCount, refuse } from '../../options.ts'
import type { System } from '../rival/cluster.ts'
import { createCometCluster } from '../rival/comet.ts'
import { prepareProcess, readBuild, readList, readScale } from '../rival/series.ts'
import { SPARING_NODES_MIN } from '../rival/turn.ts'
import { Cache } from './cache.ts'
import { createBankCluster } from './cluster.ts'
import { createCometBank } from './comet.ts'
import { formatReport } from './report.ts'
import {
  BEFORE,
  CONTROL,
  figuresOf,
  findDifference,
  formatStart,
  GATED,
  LENIENT,
  parseStarts,
  type Setup,
  STARTS_MIN,
  type Start,
  SUBJECT
} from './results.ts'
import { RETURN } from './return.ts'
import { DELAY_MS, MAIN_ROWS, RIVALS, type Rival, ROW_NAMES, type RowName, rowOf, type Scene } from './rows.ts'
import { measureStart, type Plan } from './start.ts'

const LIBRARIES = ['node', 'go', 'python'] as const
/** A run ends once so many of its starts have failed. */
const FAILURES_MAX = 3

const USAGE = `usage: npm run bench bank -- [options]
  --this DIR      the built copy that is compared with all others (default: this one)
  --before DIR    another built copy, such as the last release
  --control       also runs a second network of the compared copy, whose ratios should be 1
  --gate          also runs the compared copy with a gate in the bank, which needs the library for Node.js
  --lenient       also runs the compared copy with strictanswers 0, which matters with 5 or 6 --nodes
  --rivals LIST   of ${RIVALS.join()}, or none (default: one or two, by row)
  --rows LIST     of ${ROW_NAMES.join()}
                  (default: the published ones, ${MAIN_ROWS.join()})
  --starts N      fresh starts of every network; one gives no interval (default: ${STARTS_MIN})
  --save FILE     adds each start to this file as soon as it ends; the starts that are there count
  --scale X       multiplies the time of the turns that count (default: 1)
  --warm-up X     multiplies the time of the turns before those (default: 1)
  --nodes N       validators, except in the rows that name their number (default: 4)
  --delay MS      between the nodes in the rows with delay, each way (default: ${DELAY_MS})
  --library NAME  of the bank on ledger.state: ${LIBRARIES.join()} (default: node)
  --accounts N    of the bank on ledger.state, and of CometBFT's bank (default: 100000)
  --window N      transfers that each of a bank's 50 users keeps under way (default: 64)
  --users N       in the rows crowd and http, where each has one transfer under way (default: 800)
  --rate N        transfers a second in the row return, for all alike (default: ${RETURN.rate})
  --cache DIR     keeps the rivals' programs and the filled databases (default: ~/.cache/hp-p2p-bench)`

/** The options that change what is measured. */
const METHOD = {
  scale: { type: 'string', default: '1' },
  'warm-up': { type: 'string', default: '1' },
  nodes: { type: 'string', default: '4' },
  delay: { type: 'string', default: String(DELAY_MS) },
  library: { type: 'string', default: 'node' },
  accounts: { type: 'string', default: '100000' },
  window: { type: 'string', default: '64' },
  users: { type: 'string', default: '800' },
  rate: { type: 'string', default: String(RETURN.rate) }
} as const

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    ...METHOD,
    this: { type: 'string', default: PACKAGE_DIR },
    before: { type: 'string' },
    control: { type: 'boolean' },
    gate: { type: 'boolean' },
    lenient: { type: 'boolean' },
    rivals: { type: 'string' },
    rows: { type: 'string' },
    starts: { type: 'string', default: String(STARTS_MIN) },
    cache: { type: 'string', default: join(homedir(), '.cache/hp-p2p-bench') },
    save: { type: 'string' }
  }
})

const chosen = readList('rows', values.rows, ROW_NAMES) ?? MAIN_ROWS
const rows = ROW_NAMES.filter((name) => chosen.includes(name))
if (rows.includes('return') && process.getuid?.() !== 0)
  refuse('the row return needs root for its CPU quotas: run this as root, or name other --rows')
const builds = new Map([[SUBJECT, readBuild('this', values.this)]])
if (values.before !== undefined) builds.set(BEFORE, readBuild('before', values.before))
if (values.control) builds.set(CONTROL, readBuild('this', values.this))
if (values.gate) builds.set(GATED, readBuild('this', values.this))
if (values.lenient) builds.set(LENIENT, readBuild('this', values.this))
const chosenRivals = values.rivals === 'none' ? [] : readList('rivals', values.rivals, RIVALS)
const wantedStarts = readCount(values.starts, 'starts', 1)
const losesNode = rows.some((name) => name === 'start' || rowOf(name).scene.hasOneDown)
const library = LIBRARIES.find((name) => name === values.library) ?? refuse(`--library takes ${LIBRARIES.join()}`)
if (values.gate && (library !== 'node' || rows.some((name) => rowOf(name).scene.sqliteAccounts !== undefined)))
  refuse('--gate needs the bank on ledger.state in Node.js: name other --rows, and no other --library')
const accounts = readCount(values.accounts, 'accounts', 1)
const window = readCount(values.window, 'window', 1)
const cache = new Cache(resolve(values.cache))
const method = {
  size: readCount(values.nodes, 'nodes', losesNode ? SPARING_NODES_MIN : 1),
  delayMs: readCount(values.delay, 'delay', 1),
  users: readCount(values.users, 'users', 1),
  rate: readCount(values.rate, 'rate', 1),
  scale: readScale(values.scale),
  warmUpScale: readScale(values['warm-up'], 'warm-up')
}

function ownSystem(packageDir: string, { sqliteAccounts, isOnNodeSqlite }: Scene, contender: string): System {
  const hasGate = contender === GATED
  const common = { window, packageDir, settings: contender === LENIENT ? { strictanswers: 0 } : {} }
  if (sqliteAccounts === undefined)
    return (site) => createBankCluster(site, { ...common, name: library, accounts, hasGate })
  const name = isOnNodeSqlite ? 'node-sqlite' : 'sqlite'
  const database = cache.database(sqliteAccounts)
  return (site) => createBankCluster(site, { ...common, name, accounts: sqliteAccounts, database })
}

function rivalSystem(name: Rival): System {
  const binary = cache.cometbft()
  if (name === 'cometbft') return (site) => createCometCluster(site, binary, 'persistent_kvstore')
  const program = cache.application()
  return (site) => createCometBank(site, { binary, program, accounts, window })
}

/** The contenders of a row, by their names. */
function systemsOf(row: RowName): Map<string, System> {
  const { scene, rivals } = rowOf(row)
  const systems = new Map<string, System>()
  for (const [name, dir] of builds) systems.set(name, ownSystem(dir, scene, name))
  for (const name of rivals.length === 0 ? [] : (chosenRivals ?? rivals)) systems.set(name, rivalSystem(name))
  return systems
}

function describeBuild(dir: string): Setup['builds'][string] {
  const hash = createHash('sha256')
  const files = readdirSync(join(dir, 'dist'), { recursive: true, encoding: 'utf8' })
  for (const file of files.filter((name) => /\.[cm]?js$/.test(name)).sort())
    hash.update(readFileSync(join(dir, 'dist', file)))
  const { version } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8')) as { version: string }
  return { version, digest: hash.digest('hex').slice(0, 12) }
}

const setup: Setup = {
  machine: `${availableParallelism()} cores (${cpus()[0]?.model.trim()})`,
  node: process.version,
  builds: Object.fromEntries([...builds].map(([name, dir]) => [name, describeBuild(dir)])),
  options: (Object.keys(METHOD) as (keyof typeof METHOD)[])
    .filter((name) => values[name] !== METHOD[name].default)
    .map((name) => `--${name} ${values[name]}`)
    .join(' ')
}

/** Creates the file if it is missing, so that a wrong path shows at once. */
function readSaved(path: string): Start[] {
  const saved = parseStarts(readFileSync(path, { encoding: 'utf8', flag: 'a+' }))
  const difference = findDifference(saved[0]?.setup ?? setup, setup)
  if (difference === null) return saved
  throw new Error(`the starts in ${path} differ from this run in their ${difference}: delete the file, or name another`)
}

function prepareRun() {
  try {
    // A missing Go or Python should end the run now, and not in its middle.
    const systems = rows.map((name) => [name, systemsOf(name)] as const)
    return { systems, starts: values.save === undefined ? [] : readSaved(values.save) }
  } catch (error) {
    return refuse((error as Error).message)
  }
}

const { systems, starts } = prepareRun()
const interrupted = prepareProcess()
let failures = 0

/** A failure is saved too, because figures that rest only on the starts that went well must say so. */
async function addStart(plan: Plan): Promise<void> {
  const startMs = performance.now()
  const outcome = await measureStart(plan, starts.length).then(
    (measured) => ({ rows: measured }),
    (error: Error) => ({ rows: {}, failure: error.message })
  )
  if ('failure' in outcome) {
    plan.tell(`no figures: ${outcome.failure}`)
    if (interrupted.aborted) return
    failures++
  }
  const start = { setup, seconds: (performance.now() - startMs) / 1000, ...outcome }
  if (values.save !== undefined) appendFileSync(values.save, formatStart(start))
  plan.tell(`ended after ${start.seconds.toFixed(0)} s`)
  if (!('failure' in outcome)) console.error(formatReport([start]))
  starts.push(start)
}

const lacksStarts = (row: RowName): boolean => figuresOf(starts, row).length < wantedStarts
const tell = (step: string): void =>
  console.error(`${process.uptime().toFixed(0)} s, start ${starts.length + 1}: ${step}`)

for (const scene of new Set(rows.map((name) => rowOf(name).scene))) {
  const ofScene = new Map(systems.filter(([name]) => rowOf(name).scene === scene))
  while ([...ofScene.keys()].some(lacksStarts) && failures < FAILURES_MAX && !interrupted.aborted)
    await addStart({ ...method, scene, rows: ofScene, interrupted, tell })
}
console.log(`${setup.machine}, Node.js ${setup.node}; ${process.argv.slice(2).join(' ')}`)
console.log(`A cell has a ratio, [its 95 % confidence interval over the starts], and (the other's figure).\n`)
console.log(formatReport(starts))
if (failures > 0 || rows.some(lacksStarts)) process.exitCode = 1
