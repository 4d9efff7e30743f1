/** `npm run bench bank` compares a bank on two builds and on CometBFT. The method is in docs/development/benchmarks.md. */
import { appendFileSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { cpus, homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { PACKAGE_DIR } from '../../../dist/base/package.js'
import { parseOptions, readCount, refuse } from '../../options.js'
import type { System } from '../rival/cluster.js'
import { createCometCluster } from '../rival/comet.js'
import { prepareProcess, readBuild, readList } from '../rival/series.js'
import { SPARING_NODES_MIN } from '../rival/turn.js'
import { Cache } from './cache.js'
import type { Result } from './chart.js'
import { createBankCluster } from './cluster.js'
import { createCometBank } from './comet.js'
import { Contest, type Network } from './contest.js'
import { formatHead, formatRow, quotientsOf, SUBJECT } from './report.js'
import { ROWS, type Row, type RowName, type Scene } from './rows.js'
import { figureOf } from './statistics.js'

const ROW_NAMES = Object.keys(ROWS) as RowName[]
const RIVALS = ['comet-bank', 'comet-signed', 'cometbft'] as const
const LIBRARIES = ['node', 'go', 'python'] as const
/** A new network answers one user for so long, a part of it at each node, before anything counts. */
const WARM_UP_MS = 4000
const HAS_NODE_SQLITE = isBuiltin('node:sqlite')
const LACKS_NODE_SQLITE = 'the row sqlite-200mb-node needs Node.js 22.15 or later'

const USAGE = `usage: npm run bench bank -- [options]
  --this DIR      the built copy that is compared with all others (default: this one)
  --before DIR    another built copy, such as the last release
  --rivals LIST   of ${RIVALS.join()}, or none (default: all)
  --rows LIST     of ${ROW_NAMES.join()}
                  (default: all but the last two; sqlite-200mb-node only if this Node.js has node:sqlite)
  --seconds N     the time for each row's rounds; four times as long halves an interval (default: 25 to 100, by row)
  --nodes N       validators (default: 4)
  --delay MS      between the nodes in the rows with delay, each way (default: 25)
  --library NAME  of the bank on ledger.state: ${LIBRARIES.join()} (default: node)
  --accounts N    of the bank on ledger.state, and of CometBFT's bank (default: 100000)
  --window N      transfers that each of hp-p2p's 50 users keeps under way (default: 64)
  --users N       in the rows crowd and http, where each has one transfer under way (default: 800)
  --cache DIR     keeps the rivals' programs and the filled databases (default: ~/.cache/hp-p2p-bench)
  --save FILE     writes each row's main figures there, for npm run bench chart`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    this: { type: 'string', default: PACKAGE_DIR },
    before: { type: 'string' },
    rivals: { type: 'string' },
    rows: { type: 'string' },
    seconds: { type: 'string' },
    nodes: { type: 'string', default: '4' },
    delay: { type: 'string', default: '25' },
    library: { type: 'string', default: 'node' },
    accounts: { type: 'string', default: '100000' },
    window: { type: 'string', default: '64' },
    users: { type: 'string', default: '800' },
    cache: { type: 'string', default: join(homedir(), '.cache/hp-p2p-bench') },
    save: { type: 'string' }
  }
})

const rowOf = (name: RowName): Row => ROWS[name]
const chosen = readList('rows', values.rows, ROW_NAMES)
const isUsual = ({ hasOneDown, isOnNodeSqlite }: Scene): boolean => !hasOneDown && (HAS_NODE_SQLITE || !isOnNodeSqlite)
const rows = ROW_NAMES.filter((name) => chosen?.includes(name) ?? isUsual(rowOf(name).scene))
const builds = new Map([[SUBJECT, readBuild('this', values.this)]])
if (values.before !== undefined) builds.set('before', readBuild('before', values.before))
const rivals = values.rivals === 'none' ? [] : [...new Set(readList('rivals', values.rivals, RIVALS) ?? RIVALS)]
const columns = [...builds.keys(), ...rivals]
const seconds = values.seconds === undefined ? undefined : readCount(values.seconds, 'seconds')
const losesNode = rows.some((name) => name === 'start' || rowOf(name).scene.hasOneDown)
const size = readCount(values.nodes, 'nodes', losesNode ? SPARING_NODES_MIN : 1)
const delayMs = readCount(values.delay, 'delay', 1)
const library = LIBRARIES.find((name) => name === values.library) ?? refuse(`--library takes ${LIBRARIES.join()}`)
const accounts = readCount(values.accounts, 'accounts', 1)
const window = readCount(values.window, 'window', 1)
const users = readCount(values.users, 'users', 1)
const cache = new Cache(resolve(values.cache))

function ownSystem(packageDir: string, { sqliteAccounts, isOnNodeSqlite }: Scene): System {
  if (sqliteAccounts === undefined)
    return (site) => createBankCluster(site, { name: library, accounts, window, packageDir })
  if (isOnNodeSqlite && !HAS_NODE_SQLITE) throw new Error(LACKS_NODE_SQLITE)
  const name = isOnNodeSqlite ? 'node-sqlite' : 'sqlite'
  const database = cache.database(sqliteAccounts)
  return (site) => createBankCluster(site, { name, accounts: sqliteAccounts, window, packageDir, database })
}

function rivalSystem(name: (typeof RIVALS)[number]): System {
  const binary = cache.cometbft()
  if (name === 'cometbft') return (site) => createCometCluster(site, binary, 'persistent_kvstore')
  const program = cache.application()
  return (site) => createCometBank(site, { binary, program, accounts, isSigned: name === 'comet-signed' })
}

/** The contenders of a row, by their names. */
function systemsOf({ scene, isOwn, alsoAccounts }: Row): Map<string, System> {
  const systems = new Map<string, System>()
  for (const [name, dir] of builds) systems.set(name, ownSystem(dir, scene))
  if (alsoAccounts !== undefined) {
    const name = `${SUBJECT} with ${alsoAccounts.toLocaleString('en-US')} accounts`
    systems.set(name, ownSystem(builds.get(SUBJECT) as string, { ...scene, sqliteAccounts: alsoAccounts }))
  }
  if (!isOwn) for (const name of rivals) systems.set(name, rivalSystem(name))
  return systems
}

async function warmUp({ cluster, loads }: Network, { isDelayed, hasOneDown }: Scene): Promise<void> {
  for (let node = 0; node < size; node++) {
    const user = await cluster.connect(node)
    await loads.oneByOne(user, WARM_UP_MS / size)
    user.close()
  }
  if (isDelayed) await cluster.checkDelay?.()
  if (hasOneDown) await cluster.kill(size - 1)
}

/** Prints each row once the books of all its networks have been checked. */
async function measureScene(scene: Scene, names: RowName[], interrupted: AbortSignal): Promise<void> {
  const contest = new Contest(size, scene.isDelayed ? delayMs : undefined, interrupted)
  const entered = new Map<string, Network>()
  const left = [...names]
  try {
    for (const name of names) {
      const row = rowOf(name)
      const networks: Network[] = []
      for (const [contender, system] of systemsOf(row)) {
        if (!entered.has(contender)) console.error(`${name}: starting ${contender}`)
        const network = entered.get(contender) ?? (await contest.enter(contender, system, (it) => warmUp(it, scene)))
        entered.set(contender, network)
        networks.push(network)
      }
      console.error(`${name}: taking turns`)
      const turns = await contest.play(networks, (it) => row.playerOf(it, users), 1000 * (seconds ?? row.seconds))
      for (const network of networks) await contest.run(network, async () => network.cluster.audit?.())
      console.log(formatRow(row.title, columns, turns))
      left.shift()
      for (const [system, own] of turns) save({ row: name, system, value: figureOf(quotientsOf(own)) })
    }
  } catch (error) {
    console.error(`no figures for ${left.join()}: ${(error as Error).message}`)
    process.exitCode = 1
  } finally {
    await contest.close()
  }
}

function save(result: Result): void {
  const value = Number(result.value.toPrecision(4))
  if (values.save !== undefined) appendFileSync(values.save, `${JSON.stringify({ ...result, value })}\n`)
}

try {
  // A missing Go or Python should end the run now, and not in its middle.
  for (const name of rows) systemsOf(rowOf(name))
  if (values.save !== undefined) writeFileSync(values.save, '')
} catch (error) {
  refuse((error as Error).message)
}
const interrupted = prepareProcess()
console.log(
  `${cpus().length} cores (${cpus()[0]?.model}), Node.js ${process.version}; ${process.argv.slice(2).join(' ')}`
)
console.log(`A cell has a ratio, [its 95 % confidence interval], and (the other's figure).\n\n${formatHead(columns)}`)
for (const scene of new Set(rows.map((name) => rowOf(name).scene))) {
  const names = rows.filter((name) => rowOf(name).scene === scene)
  if (!interrupted.aborted) await measureScene(scene, names, interrupted)
}
