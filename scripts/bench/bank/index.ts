/** `npm run bench bank` compares a bank on two builds and on CometBFT. The method is in docs/development/benchmarks.md. */
import { appendFileSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { cpus, homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { PACKAGE_DIR } from '../../../dist/base/util/package.js'
import { parseOptions, readCount, refuse } from '../../options.js'
import type { System } from '../rival/cluster.js'
import { createCometCluster } from '../rival/comet.js'
import { prepareProcess, readBuild, readList, readScale } from '../rival/series.js'
import { SPARING_NODES_MIN } from '../rival/turn.js'
import { Cache } from './cache.js'
import { createBankCluster } from './cluster.js'
import { createCometBank } from './comet.js'
import { Contest, type Network } from './contest.js'
import { Heater } from './heater.js'
import { formatHead, formatRow, formatWarmth, SUBJECT } from './report.js'
import { formatResults, resultsOf } from './results.js'
import { RIVALS, type Rival, ROWS, type Row, type RowName, type Scene } from './rows.js'

const ROW_NAMES = Object.keys(ROWS) as RowName[]
const LIBRARIES = ['node', 'go', 'python'] as const
/** A network with delay answers users for so long before its pings are checked, so that all its nodes have met. */
const MEETING_MS = 4000
const HAS_NODE_SQLITE = isBuiltin('node:sqlite')
const LACKS_NODE_SQLITE = 'the row sqlite-200mb-node needs Node.js 22.15 or later'

const USAGE = `usage: npm run bench bank -- [options]
  --this DIR      the built copy that is compared with all others (default: this one)
  --before DIR    another built copy, such as the last release
  --rivals LIST   of ${RIVALS.join()}, or none (default: one or two, by row)
  --rows LIST     of ${ROW_NAMES.join()}
                  (default: all but the last two; sqlite-200mb-node only if this Node.js has node:sqlite)
  --seconds N     the time for each row's rounds; four times as long halves an interval (default: 25 to 240, by row)
  --scale X       multiplies that time (default: 1)
  --warm-up N     the most seconds for which one load warms a contender whose rate still rises (default: 40)
  --nodes N       validators, except in the rows that name their number (default: 4)
  --delay MS      between the nodes in the rows with delay, each way (default: 25)
  --library NAME  of the bank on ledger.state: ${LIBRARIES.join()} (default: node)
  --accounts N    of the bank on ledger.state, and of CometBFT's bank (default: 100000)
  --window N      transfers that each of hp-p2p's 50 users keeps under way (default: 64)
  --users N       in the rows crowd and http, where each has one transfer under way (default: 800)
  --cache DIR     keeps the rivals' programs and the filled databases (default: ~/.cache/hp-p2p-bench)
  --save FILE     writes each row's figures there as soon as it ends, also for npm run bench chart`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    this: { type: 'string', default: PACKAGE_DIR },
    before: { type: 'string' },
    rivals: { type: 'string' },
    rows: { type: 'string' },
    seconds: { type: 'string' },
    scale: { type: 'string', default: '1' },
    'warm-up': { type: 'string', default: '40' },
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
const chosenRivals = values.rivals === 'none' ? [] : readList('rivals', values.rivals, RIVALS)
const rivalsOf = ({ rivals }: Row): readonly Rival[] => (rivals.length === 0 ? [] : (chosenRivals ?? rivals))
const columns = [...builds.keys(), ...RIVALS.filter((rival) => rows.some((it) => rivalsOf(rowOf(it)).includes(rival)))]
const scale = readScale(values.scale)
const warmUpSeconds = readCount(values['warm-up'], 'warm-up', 1)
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

function rivalSystem(name: Rival): System {
  const binary = cache.cometbft()
  if (name === 'cometbft') return (site) => createCometCluster(site, binary, 'persistent_kvstore')
  const program = cache.application()
  return (site) => createCometBank(site, { binary, program, accounts, isSigned: name === 'comet-signed' })
}

/** The contenders of a row, by their names. */
function systemsOf(row: Row): Map<string, System> {
  const { scene, alsoAccounts } = row
  const systems = new Map<string, System>()
  for (const [name, dir] of builds) systems.set(name, ownSystem(dir, scene))
  if (alsoAccounts !== undefined) {
    const name = `${SUBJECT} with ${alsoAccounts.toLocaleString('en-US')} accounts`
    systems.set(name, ownSystem(builds.get(SUBJECT) as string, { ...scene, sqliteAccounts: alsoAccounts }))
  }
  for (const name of rivalsOf(row)) systems.set(name, rivalSystem(name))
  return systems
}

async function prepare({ cluster, loads }: Network, { isDelayed, hasOneDown }: Scene): Promise<void> {
  if (isDelayed) {
    for (let node = 0; node < cluster.size; node++) {
      const user = await cluster.connect(node)
      await loads.oneByOne(user, MEETING_MS / cluster.size)
      user.close()
    }
    await cluster.checkDelay?.()
  }
  if (hasOneDown) await cluster.kill(cluster.size - 1)
}

const tell = (name: RowName, step: string): void => console.error(`${process.uptime().toFixed(0)} s, ${name}: ${step}`)

/**
 * Prints and saves each row once the books of all its networks have been checked.
 *
 * @returns the rows behind one that has failed, which need new networks
 */
async function measureScene(scene: Scene, names: RowName[], interrupted: AbortSignal): Promise<RowName[]> {
  const contest = new Contest(scene.size ?? size, scene.isDelayed ? delayMs : undefined, interrupted)
  const heater = new Heater(contest, users, warmUpSeconds)
  const entered = new Map<string, Network>()
  const left = [...names]
  try {
    for (const name of names) {
      const row = rowOf(name)
      const networks: Network[] = []
      for (const [contender, system] of systemsOf(row)) {
        if (!entered.has(contender)) tell(name, `starting ${contender}`)
        const network = entered.get(contender) ?? (await contest.enter(contender, system, (it) => prepare(it, scene)))
        entered.set(contender, network)
        networks.push(network)
      }
      if (row.warmUp !== undefined) tell(name, 'warming up')
      const { seats, warmths } = await heater.seat(row, networks)
      tell(name, 'taking turns')
      const ms = 1000 * scale * (seconds ?? row.seconds)
      const turns = await contest.play(seats, row.rounds === undefined ? { ms } : { ms: 0, rounds: row.rounds })
      await contest.leave(seats)
      for (const network of networks) await contest.run(network, async () => network.cluster.audit?.())
      console.log(formatRow(row.title, columns, turns))
      if (warmths.size > 0) console.log(formatWarmth(columns, warmths))
      if (values.save !== undefined) appendFileSync(values.save, formatResults(resultsOf(name, turns, warmths)))
      left.shift()
    }
  } catch (error) {
    console.error(`no figures for ${left.shift()}: ${(error as Error).message}`)
    process.exitCode = 1
  } finally {
    await contest.close()
  }
  return left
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
  let names = rows.filter((name) => rowOf(name).scene === scene)
  while (names.length > 0 && !interrupted.aborted) names = await measureScene(scene, names, interrupted)
}
