/**
 * `npm run bench attack [-- --connections 1000 --seconds 4 --users 10000 --on users|peers --only REGEXP --out FILE]`
 *
 * Measures what each attack on a node costs two honest users. The attacker shares the machine, so the baseline runs beside
 * a process that uses as much CPU. See docs/development/benchmarks.md, "Attacks".
 */
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import Table from 'cli-table3'
import { HotPocketClient } from '../../dist/client/node.js'
import { loadConfig } from '../../dist/config/index.js'
import { encodeGenesis } from '../../src/base/codec/index.ts'
import type { Genesis } from '../../src/base/model/index.ts'
import type { Target } from '../../test/helpers/attack.ts'
import { listAttacks } from '../../test/helpers/attacks.ts'
import { askForGenesis, HostilePeer } from '../../test/helpers/hostile-peer.ts'
import { measurePace, type Pace, RawUser } from '../../test/helpers/hostile-user.ts'
import { crowd } from '../../test/helpers/user-attacks.ts'
import { CROWD_HEAD, measureCrowd } from './attack-crowd.ts'
import { startAttacker } from './attack-process.ts'
import { playRound, type Round } from './attack-round.ts'
import type { AttackerCommand } from './attacker.ts'
import { startNetwork } from './network.ts'
import { usageOf } from './processes.ts'

/** The time in which the nodes recover from an attack. */
const CALM_MS = 1500
const NEWCOMER_MS = 5000
/** Connections that a node has room for beside the crowd. */
const ROOM = 100

const { values } = parseArgs({
  args: process.argv.slice(3),
  options: {
    connections: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '4' },
    users: { type: 'string', default: '0' },
    only: { type: 'string', default: '' },
    on: { type: 'string', default: 'all' },
    rate: { type: 'string', default: '0' },
    rounds: { type: 'string', default: '2' },
    // After so many seconds, answers come no quicker any more.
    warm: { type: 'string', default: '40' },
    out: { type: 'string' }
  }
})
const { connections: asked, seconds: wanted, users: crowdSize } = values
const [connections, seconds, crowdUsers, rate, rounds] = [asked, wanted, crowdSize, values.rate, values.rounds].map(
  Number
) as [number, number, number, number, number]
const counts = [connections, crowdUsers, rate, rounds - 1, Number(values.warm)]
if (!counts.every((value) => Number.isInteger(value) && value >= 0) || !(seconds > 0)) {
  console.error(
    'usage: npm run bench attack -- [--connections 1000] [--seconds 4] [--users 0] [--rate 0 (pubmaxcpm)] [--rounds 2] [--warm 40] [--on users|peers|all|requests|reads] [--only REGEXP] [--out FILE]'
  )
  process.exit(2)
}

interface Asker {
  ask(input: string): Promise<string>
  close(): Promise<void>
}

async function connectHonest(url: string): Promise<Asker> {
  const client = await HotPocketClient.connect(url, { reconnect: false })
  return {
    ask: (input) =>
      new Promise((resolve, reject) => {
        const offs = [
          client.on('output', ({ bytes }) => end(() => resolve(Buffer.from(bytes).toString()))),
          client.on('close', ({ reason }) => end(() => reject(new Error(`the honest user was closed: ${reason}`))))
        ]
        const end = (then: () => void): void => {
          for (const off of offs) off()
          then()
        }
        client.send(input)
      }),
    close: () => client.close()
  }
}

/** ms until it is done; 'none' when it fails or takes too long. */
async function timeNewcomer(arrive: () => Promise<void>): Promise<string> {
  const startMs = performance.now()
  const arriving = arrive().then(
    () => true,
    () => false
  )
  const isIn = await Promise.race([arriving, delay(NEWCOMER_MS, false)])
  return isIn ? (performance.now() - startMs).toFixed(0) : 'none'
}

/** A new user who gets a challenge, and a new peer whose hello is accepted. */
async function timeNewcomers(url: string, address: string, genesis: Genesis): Promise<string> {
  const times = [
    await timeNewcomer(async () => (await RawUser.meet(url)).raw.end()),
    await timeNewcomer(async () => (await HostilePeer.dial(address, { genesis })).end())
  ]
  return times.join(', ')
}

const mib = (bytes: number): string => (bytes / 2 ** 20).toFixed(0)
const settings = { roundtime: 1000, minroundtime: 0, pubmaxcpm: rate, pubmaxconns: Math.max(10_000, crowdUsers + ROOM) }
const network = await startNetwork(4, settings)
try {
  const configs = await Promise.all(network.nodes.map(({ dir }) => loadConfig(dir)))
  await network.kill(3)
  const [url = '', otherUrl = ''] = network.urls
  const [pid = 0] = network.pids
  const { wsPort, tcpPort } = (configs[0] as (typeof configs)[0]).network
  const target: Target = {
    host: '127.0.0.1',
    pubport: Number(new URL(url).port),
    peerport: wsPort as number,
    tcpport: tcpPort as number,
    memberKeys: (configs[3] as (typeof configs)[0]).keys
  }
  const address = `/ip4/${target.host}/tcp/${target.tcpport}`
  const genesis = await askForGenesis(address)
  target.genesis = encodeGenesis(genesis)
  const users = await Promise.all([connectHonest(url), connectHonest(otherUrl)])
  const measure = (ms: number, isOver?: () => boolean): Promise<Pace[]> =>
    Promise.all(users.map((user) => measurePace(user, ms, isOver)))
  const commandOf = (name: string | null, load = 0, askers = 0): AttackerCommand => ({
    ...{ name, load, askers, connections, crowdUsers, target }
  })
  // A new process is still compiling, which would slow down the first measurement.
  await measure(1000 * Number(values.warm))
  const head = [
    'attack',
    'p50 here',
    'p50 elsewhere',
    'pace here',
    'pace elsewhere',
    'new user, peer ms',
    'MiB before',
    'most',
    'after',
    'CPU %',
    'attacker %',
    'done/s'
  ]
  const rows: string[][] = []
  const only = new RegExp(values.only, 'i')
  const attacks = listAttacks(connections, 0).filter(
    ({ name, on }) => (values.on === 'all' || values.on === on) && only.test(name)
  )
  for (const { name, askers } of attacks) {
    const before = usageOf(pid)
    let most = before.rssBytes
    const timer = setInterval(() => {
      most = Math.max(most, usageOf(pid).rssBytes)
    }, 50)
    const played: Round[] = []
    for (let round = 0; round < rounds; round++) {
      played.push(
        await playRound({
          pid,
          calmMs: CALM_MS,
          attack: () => startAttacker(commandOf(name), true),
          bystander: (load) => startAttacker(commandOf(null, load, askers), true),
          measure: () => measure(seconds * 1000),
          timeNewcomers: () => delay(seconds * 500).then(() => timeNewcomers(url, address, genesis))
        })
      )
    }
    clearInterval(timer)
    const mean = (of: (round: Round) => number): number => played.reduce((sum, round) => sum + of(round), 0) / rounds
    const against = (index: number, of: (pace: Pace) => number): [value: number, ratio: number] => {
      const value = mean(({ under }) => of(under[index] as Pace))
      return [value, value / mean(({ beside }) => of(beside[index] as Pace))]
    }
    const row = [
      name,
      ...[0, 1].map((index) => {
        const [p50Ms, ratio] = against(index, (pace) => pace.p50Ms)
        return `${p50Ms.toFixed(0)} ms (${ratio.toFixed(2)})`
      }),
      ...[0, 1].map((index) => against(index, ({ perS }) => perS)[1].toFixed(2)),
      played.map(({ newcomersMs }) => newcomersMs).join('; '),
      mib(before.rssBytes),
      mib(most),
      mib(usageOf(pid).rssBytes),
      mean(({ cpu }) => cpu * 100).toFixed(0),
      mean(({ load }) => load * 100).toFixed(0),
      mean(({ donePerS }) => donePerS).toFixed(0)
    ]
    rows.push(row)
    console.error(row.join(' | '))
  }
  const tables = [{ head, rows }]
  const { name: crowdName } = crowd(crowdUsers)
  if (crowdUsers > 0 && values.on !== 'peers' && only.test(crowdName)) {
    const crowdRows = await measureCrowd({
      users: crowdUsers,
      pid,
      start: () => startAttacker(commandOf(crowdName), false),
      bystander: (load) => startAttacker(commandOf(null, load), false),
      measure,
      timeNewcomers: () => timeNewcomers(url, address, genesis)
    })
    tables.push({ head: CROWD_HEAD, rows: crowdRows })
  }
  const filled = tables.filter((each) => each.rows.length > 0)
  for (const each of filled) {
    const table = new Table({ head: each.head, style: { head: [], border: [] } })
    table.push(...each.rows)
    console.log(table.toString())
  }
  if (values.out !== undefined) {
    const texts = filled.map((each) => {
      const lines = [each.head, each.head.map(() => '---'), ...each.rows]
      return lines.map((row) => `| ${row.join(' | ')} |\n`).join('')
    })
    writeFileSync(values.out, texts.join('\n'))
  }
  await Promise.all(users.map((user) => user.close()))
} finally {
  await network.stop()
}
