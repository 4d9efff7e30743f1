/** The rows of the bank benchmark: on which networks each runs, and what one turn does. */
import { setTimeout as delay } from 'node:timers/promises'
import { Random } from '../../../test/sim/random.ts'
import { usageOf } from '../processes.ts'
import { type Cluster, connectInTurn, type User } from '../rival/cluster.ts'
import { CROWD, PAUSE_MS } from '../rival/loads.ts'
import { drawArrivals, offer } from './arrivals.ts'
import type { Layout, Network, Player } from './contest.ts'
import { returning } from './return.ts'

export const RIVALS = ['comet-bank', 'cometbft'] as const
export type Rival = (typeof RIVALS)[number]

/**
 * @param users the size of a crowd in which each user has one transfer under way
 * @param rate the transfers a second during a return
 */
export type Load = (network: Network, users: number, rate: number) => Player

/** Rows of one scene share their networks. */
export interface Scene {
  /** The accounts of a bank in SQLite, each of which takes 200 bytes. Without them, the bank is on `ledger.state`. */
  sqliteAccounts?: number
  /** The bank in SQLite is a Node.js contract on `node:sqlite`. The default is Python. */
  isOnNodeSqlite?: boolean
  isDelayed?: boolean
  /** The last validator is killed before the first turn. */
  hasOneDown?: boolean
  /** It holds whatever the command line says. */
  layout?: Partial<Layout>
}

export interface Row {
  title: string
  scene: Scene
  /** Of the main figure, which is the first of a turn. Less of it is better. A row without a unit is a rate. */
  unit?: 'ms' | 's' | 'MiB'
  /** The time for each contender's turns in one start. */
  seconds: number
  playerOf: Load
  /** Turns that do not count come first, for the same time for every contender. The default load is the row's own. */
  warmUp?: { seconds: number; load?: Load }
  /** Those that take part unless the command line names others. With none, no rival can. */
  rivals: readonly Rival[]
}

const LOOPBACK: Scene = {}
/** No other row may use these networks first. */
const JUST_STARTED: Scene = {}
const DELAYED: Scene = { isDelayed: true }
const ONE_DOWN: Scene = { isDelayed: true, hasOneDown: true }
const SQLITE_200_MB = { sqliteAccounts: 1_000_000 }
const SQLITE_1_GB = { sqliteAccounts: 5_000_000 }

/** One-way delays: between validators of one region, and to the nodes outside it. */
export const NEAR_MS = 5
const HALFWAY_MS = 50
const FAR_MS = 120

const placedAt = (delaysMs: number[], observers = 0): Scene => ({
  isDelayed: true,
  layout: { size: delaysMs.length, delayMs: NEAR_MS, distancesMs: delaysMs.map((ms) => ms - NEAR_MS), observers }
})
const THREE_NEAR = [NEAR_MS, NEAR_MS, NEAR_MS]
const OBSERVED = placedAt([...THREE_NEAR, NEAR_MS, HALFWAY_MS, FAR_MS], 2)

const BANK: Rival[] = ['comet-bank']

const RATE = 'a second'
const CPU = 'CPU time for one answer, ms'
const P99 = '99th percentile, ms'
const SPORADIC_PAUSE_MS = { least: 500, most: 2000 }
const DISTANT_ANSWERS = 4
const LONE_TURN_MS = 600
const TRANSFERS_TURN_MS = 1500
const READS_TURN_MS = 600
/** The nodes get so long to close the connections of a crowd that leaves. */
const LEAVING_MS = 400
const ARRIVALS_TURN_MS = 2500
/** The first arrivals of a turn do not count, because they find no other request under way. */
const ARRIVALS_LEAD_IN_MS = 300
/** Even rare arrivals come from so many users. */
const ARRIVING_USERS_MIN = 16
/** A node is killed with so many transfers just behind it. */
const TRANSFERS_BEFORE_KILL = 64

/**
 * One user sends transfers one by one. The first answer does not count, because it meets a network that has just woken.
 * The user moves on to the next node in each round, since CometBFT answers sooner at the node that proposes.
 */
const loneUser =
  (pauseMs: number, { hasOneDown }: Scene = {}) =>
  ({ cluster, loads }: Network): Player =>
  async (round) => {
    const user = await cluster.connect(round % (hasOneDown ? cluster.size - 1 : cluster.size))
    await loads.oneByOne(user, 0)
    const { p50Ms, meanMs, maxMs, cpuMs, count } = await loads.oneByOne(user, LONE_TURN_MS + pauseMs, pauseMs)
    user.close()
    return {
      // About every other answer of CometBFT meets the dead validator's turn, so its median would be chance.
      ms: { amount: hasOneDown ? meanMs : p50Ms, per: 1 },
      'slowest answer of a turn, ms': { amount: maxMs, per: 1 },
      [CPU]: { amount: cpuMs * count, per: count }
    }
  }

/** Warms a network for a lone user. Without pauses, that runs the code of a ledger most often. */
const loneRate =
  ({ hasOneDown }: Scene = {}): Load =>
  ({ cluster, loads }) =>
  async (round) => {
    const user = await cluster.connect(round % (hasOneDown ? cluster.size - 1 : cluster.size))
    const { count, seconds } = await loads.burst([user], LONE_TURN_MS, 1)
    user.close()
    return { [RATE]: { amount: count, per: seconds } }
  }

const alone = loneRate()
const aloneWithOneDown = loneRate(ONE_DOWN)

/** A player whose users stay from one turn to the next, if the nodes let them. */
function playerWith(
  cluster: Cluster,
  connect: () => Promise<User[]>,
  takeTurn: (users: User[], round: number) => ReturnType<Player>
): Player {
  let users: User[] = []
  const closeAll = (): void => {
    for (const user of users.splice(0)) user.close()
  }
  const play: Player = async (round) => {
    if (users.length === 0) users = await connect()
    const turn = await takeTurn(users, round)
    if (cluster.dropsSilentUsers) closeAll()
    return turn
  }
  play.leave = async () => {
    if (users.length === 0) return
    closeAll()
    await delay(LEAVING_MS)
  }
  return play
}

/** Transfers arrive at random at all nodes, and in one round at the same times for every contender. */
const atRandom =
  (perSecond: number): Load =>
  ({ cluster, loads }) =>
    playerWith(
      cluster,
      () => connectInTurn(Math.max(ARRIVING_USERS_MIN, perSecond), cluster.connect),
      async (users, round) => {
        // The first answer meets a network that has just woken.
        await loads.burst(users.slice(0, 1), 0, 1)
        const arrivals = drawArrivals(round, perSecond, ARRIVALS_LEAD_IN_MS + ARRIVALS_TURN_MS)
        const all = await offer(users, arrivals)
        const waits = all.slice(arrivals.filter((time) => time < ARRIVALS_LEAD_IN_MS).length)
        return { 'median, ms': { waits, share: 0.5 }, [P99]: { waits, share: 0.99 } }
      }
    )

/** Like `loneUser`, at one node. A turn has few of these slow answers, so the median is that of all turns. */
const distantUser =
  (node: number): Load =>
  ({ cluster, loads }) =>
  async () => {
    const user = await cluster.connect(node)
    await loads.oneByOne(user, 0)
    const waits: number[] = []
    while (waits.length < DISTANT_ANSWERS) waits.push((await loads.oneByOne(user, 0, PAUSE_MS)).maxMs)
    user.close()
    return { 'median, ms': { waits, share: 0.5 }, 'slowest, ms': { waits, share: 1 } }
  }

/** A turn is a pause and one transfer, at another node in each round. */
const sporadic: Load = ({ cluster, loads }) =>
  playerWith(
    cluster,
    () => connectInTurn(cluster.size, cluster.connect),
    async (users, round) => {
      const pauseMs = new Random(round).between(SPORADIC_PAUSE_MS.least, SPORADIC_PAUSE_MS.most)
      const { maxMs } = await loads.oneByOne(users[round % users.length] as User, 0, pauseMs)
      const waits = [maxMs]
      return { 'median, ms': { waits, share: 0.5 }, [P99]: { waits, share: 0.99 }, 'slowest, ms': { waits, share: 1 } }
    }
  )

interface Crowd {
  connect(cluster: Cluster, count: number): Promise<User[]>
  /** The row takes its number of users from the command line. */
  isSized?: boolean
  turnMs: number
  /** The default is the cluster's. */
  window?: number
  /** Each user gets one answer before the turn counts. */
  hasLeadIn?: boolean
}

/** Many users keep their windows full, and then wait for the last answers. */
const crowd =
  ({ connect, turnMs, window, hasLeadIn, isSized }: Crowd): Load =>
  ({ cluster, loads }, chosen) =>
    playerWith(
      cluster,
      () => connect(cluster, isSized ? chosen : CROWD),
      async (users) => {
        if (hasLeadIn) await loads.burst(users, 0, 1)
        const { count, seconds, cpuMs } = await loads.burst(users, turnMs, window)
        return { [RATE]: { amount: count, per: seconds }, [CPU]: { amount: cpuMs, per: count } }
      }
    )

async function connectReaders({ connectReader }: Cluster, count: number): Promise<User[]> {
  if (connectReader === undefined) throw new Error('this system has no reads')
  return await connectInTurn(count, connectReader)
}

const readsOf = (count: number): Load =>
  crowd({ connect: (cluster) => connectReaders(cluster, count), turnMs: READS_TURN_MS, window: 1, hasLeadIn: true })

/** These count from the moment at which the network wakes, so work that a node puts off is paid for in its next turn. */
const TRANSFERS: Crowd = { connect: (cluster, count) => cluster.connectCrowd(count), turnMs: TRANSFERS_TURN_MS }
const transfers = crowd(TRANSFERS)

async function connectOverHttp({ connectHttpCrowd }: Cluster, count: number): Promise<User[]> {
  if (connectHttpCrowd === undefined) throw new Error('this system takes no inputs over HTTP')
  return await connectHttpCrowd(count)
}

/** Each user has one transfer under way, so no two transfers share a signature. */
const SINGLES: Crowd = { ...TRANSFERS, window: 1, isSized: true }
const singles = crowd(SINGLES)
const singlesOverHttp = crowd({ ...SINGLES, connect: connectOverHttp })

const startAfterKill =
  ({ cluster, loads }: Network): Player =>
  async () => {
    const user = await cluster.connect(0)
    await loads.burst([user], 0, TRANSFERS_BEFORE_KILL)
    user.close()
    const { cpuS, readyS } = await loads.startAfterKill()
    return { 's of CPU': { amount: cpuS, per: 1 }, 'until it answers, s': { amount: readyS, per: 1 } }
  }

export const ANONYMOUS = 'anonymous, MiB'

/** Leaves out applications, because that of CometBFT is tuned to spend memory for speed. */
const memory: Load =
  ({ cluster }) =>
  async () => {
    const usages = cluster.pids().slice(0, cluster.size).map(usageOf)
    const meanOf = (kind: 'rssBytes' | 'anonymousBytes') => ({
      amount: usages.reduce((sum, usage) => sum + usage[kind], 0) / 2 ** 20,
      per: cluster.size
    })
    return { MiB: meanOf('rssBytes'), [ANONYMOUS]: meanOf('anonymousBytes') }
  }

const ANSWER = { unit: 'ms', rivals: BANK, warmUp: { seconds: 5, load: alone }, seconds: 4 } as const
const PAUSED = { ...ANSWER, playerOf: loneUser(PAUSE_MS), seconds: 8 }
const NEXT = { ...ANSWER, playerOf: loneUser(0) }
const BATCHES = { playerOf: transfers, warmUp: { seconds: 6 }, seconds: 7, rivals: BANK }
const CROWDED = { scene: LOOPBACK, warmUp: { seconds: 14 }, seconds: 8, rivals: BANK }
const WITH_ONE_DOWN = { scene: ONE_DOWN, warmUp: { seconds: 5, load: aloneWithOneDown } }

const pausedWith = (size: number): Row => ({
  ...PAUSED,
  title: `Latency from idle, with ${size} validators`,
  scene: { layout: { size } }
})

const pausedAt = (title: string, scene: Scene, node: number): Row => ({
  ...PAUSED,
  title: `Latency from idle, at ${title}`,
  scene,
  playerOf: distantUser(node),
  warmUp: { seconds: 2, load: alone },
  seconds: 6,
  rivals: scene.layout?.observers ? [] : BANK
})

/** A scene's rows run in this order, so that a crowd's transfers do not weigh on the rows of a lone user. */
export const ROWS = {
  memory: {
    title: 'Node memory at startup, without the application',
    unit: 'MiB',
    scene: LOOPBACK,
    seconds: 0,
    playerOf: memory,
    rivals: BANK
  },
  next: { ...NEXT, title: 'Latency, back to back', scene: LOOPBACK },
  paused: {
    ...PAUSED,
    title: 'Latency from idle',
    scene: LOOPBACK,
    warmUp: { seconds: 1, load: alone }
  },
  'random-5': {
    ...ANSWER,
    title: 'Latency at 5 random arrivals a second',
    scene: LOOPBACK,
    // A percentile needs many answers, and these are rare.
    seconds: 20,
    playerOf: atRandom(5)
  },
  reads: {
    title: 'Throughput (reads/s), 50 users',
    scene: LOOPBACK,
    playerOf: readsOf(CROWD),
    warmUp: { seconds: 5 },
    seconds: 4,
    rivals: BANK
  },
  'reads-200': {
    title: 'Throughput (reads/s), 200 users',
    scene: LOOPBACK,
    playerOf: readsOf(200),
    warmUp: { seconds: 2 },
    seconds: 4,
    rivals: BANK
  },
  rate: {
    ...BATCHES,
    title: 'Throughput (transfers/s), signed in batches',
    scene: LOOPBACK,
    rivals: ['comet-bank', 'cometbft']
  },
  crowd: { ...CROWDED, title: 'Throughput (transfers/s), signed one by one', playerOf: singles },
  'random-100': {
    ...ANSWER,
    title: 'Latency at 100 random arrivals a second',
    scene: LOOPBACK,
    seconds: 10,
    playerOf: atRandom(100),
    // The row's own load would take minutes to run the code of a request as often.
    warmUp: { seconds: 8, load: singles }
  },
  http: {
    ...CROWDED,
    title: 'Throughput (transfers/s), sent one by one by a crowd over HTTP',
    playerOf: singlesOverHttp
  },
  'crowd-cold': {
    title: 'Throughput (transfers/s) of a crowd, just after the start',
    scene: JUST_STARTED,
    seconds: 10,
    playerOf: singles,
    rivals: BANK
  },
  'next-delay': { ...NEXT, title: 'Latency, back to back, with distant validators', scene: DELAYED },
  'paused-delay': { ...PAUSED, title: 'Latency from idle, with distant validators', scene: DELAYED },
  far: pausedAt(`a validator that is ${FAR_MS} ms away`, placedAt([...THREE_NEAR, FAR_MS]), 3),
  'far-50': pausedAt(`a validator that is ${HALFWAY_MS} ms away`, placedAt([...THREE_NEAR, HALFWAY_MS]), 3),
  observer: pausedAt(`an observer that is ${FAR_MS} ms away`, OBSERVED, 5),
  'observer-50': pausedAt(`an observer that is ${HALFWAY_MS} ms away`, OBSERVED, 4),
  sporadic: {
    ...ANSWER,
    title: 'Latency of requests that come seconds apart, with distant validators',
    // A freeze would hide what a node does by the clock. An idle CometBFT would take the others' CPU time.
    scene: { isDelayed: true, layout: { isFrozen: false } },
    playerOf: sporadic,
    seconds: 300,
    rivals: []
  },
  'sqlite-200mb': {
    ...BATCHES,
    title: 'Throughput (transfers/s) in batches, Python with SQLite of 200 MB',
    scene: SQLITE_200_MB
  },
  'sqlite-200mb-node': {
    ...BATCHES,
    title: 'Throughput (transfers/s) in batches, Node.js with SQLite of 200 MB',
    scene: { ...SQLITE_200_MB, isOnNodeSqlite: true }
  },
  'sqlite-1gb': {
    ...BATCHES,
    title: 'Throughput (transfers/s) in batches, Python with SQLite of 1 GB',
    scene: SQLITE_1_GB
  },
  start: {
    title: 'CPU time of a start after a kill, with SQLite of 1 GB',
    unit: 's',
    scene: SQLITE_1_GB,
    seconds: 10,
    playerOf: startAfterKill,
    warmUp: { seconds: 6, load: transfers },
    rivals: []
  },
  'paused-10': pausedWith(10),
  'paused-16': pausedWith(16),
  'next-down': {
    ...NEXT,
    ...WITH_ONE_DOWN,
    title: 'Latency, back to back, with distant validators, one down',
    playerOf: loneUser(0, ONE_DOWN)
  },
  'paused-down': {
    ...PAUSED,
    ...WITH_ONE_DOWN,
    title: 'Latency from idle, with distant validators, one down',
    playerOf: loneUser(PAUSE_MS, ONE_DOWN)
  },
  return: {
    title: 'Time for a validator to catch up with a busy network',
    unit: 's',
    scene: { layout: { size: 4, isThrottled: true } },
    seconds: 0,
    playerOf: returning,
    rivals: BANK
  }
} satisfies Record<string, Row>

export type RowName = keyof typeof ROWS

export const ROW_NAMES = Object.keys(ROWS) as RowName[]
export const rowOf = (name: RowName): Row => ROWS[name]

/** The published rows, in their order. They run by default. */
export const MAIN_ROWS: readonly RowName[] = [
  'rate',
  'crowd',
  'reads',
  'reads-200',
  'next',
  'paused',
  'next-delay',
  'paused-delay',
  'next-down',
  'paused-down',
  'far',
  'return',
  'memory'
]

/** Between distant validators, each way, unless the command line says otherwise. */
export const DELAY_MS = 25
