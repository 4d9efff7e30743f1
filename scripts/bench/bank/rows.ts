/** The rows of the bank benchmark: on which networks each runs, and what one turn does. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster, User } from '../rival/cluster.js'
import { CROWD, PAUSE_MS } from '../rival/loads.js'
import type { Network, Player } from './contest.js'

/** Rows of one scene share their networks. */
export interface Scene {
  /** The accounts of a bank in SQLite, each of which takes 200 bytes. Without them, the bank is on `ledger.state`. */
  sqliteAccounts?: number
  /** The bank in SQLite is a Node.js contract on `node:sqlite`. The default is Python. */
  isOnNodeSqlite?: boolean
  isDelayed?: boolean
  /** The last validator is killed before the first turn. */
  hasOneDown?: boolean
}

export interface Row {
  title: string
  scene: Scene
  /** The default time for the row's rounds. */
  seconds: number
  /** @param users the size of a crowd in which each user has one transfer under way */
  playerOf(network: Network, users: number): Player
  /** The rivals have no part in the row. */
  isOwn?: boolean
  /** This build also takes turns with so many accounts in SQLite. */
  alsoAccounts?: number
}

const LOOPBACK: Scene = {}
const DELAYED: Scene = { isDelayed: true }
const ONE_DOWN: Scene = { isDelayed: true, hasOneDown: true }
const SQLITE_200_MB = { sqliteAccounts: 1_000_000 }
const SQLITE_1_GB = { sqliteAccounts: 5_000_000 }

const CPU = 'CPU time for one answer, ms'
const LONE_TURN_MS = 600
const TRANSFERS_TURN_MS = 1000
const SINGLES_TURN_MS = 1500
const READS_TURN_MS = 400
/** A larger crowd would warm nothing else up, and takes long to connect. */
const WARM_UP_USERS_MAX = 800
/** The nodes get so long to close the connections of a crowd that leaves. */
const LEAVING_MS = 1000
/** A crowd makes the node compile other code, and start more processes for reads. */
const CROWD_WARM_UP_MS = 2500
/** The first write to each 64 KiB of a database costs more than later ones. */
const LARGE_WARM_UP_MS = 15_000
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

interface Crowd {
  connect(cluster: Cluster, count: number): Promise<User[]>
  /** The row takes its number of users from the command line. */
  isSized?: boolean
  turnMs: number
  warmUpMs?: number
  /** The default is the cluster's. */
  window?: number
  /** Each user gets one answer before the turn counts. */
  hasLeadIn?: boolean
}

/** Many users keep their windows full, and then wait for the last answers. */
const crowd =
  ({ connect, turnMs, warmUpMs = CROWD_WARM_UP_MS, window, hasLeadIn, isSized }: Crowd) =>
  ({ cluster, loads }: Network, chosen: number): Player => {
    const size = isSized ? chosen : CROWD
    let users: User[] = []
    const closeAll = (): void => {
      for (const user of users.splice(0)) user.close()
    }
    const play: Player = async (round) => {
      if (users.length === 0) users = await connect(cluster, round === 0 ? Math.min(size, WARM_UP_USERS_MAX) : size)
      if (hasLeadIn) await loads.burst(users, 0, 1)
      const { count, seconds, cpuMs } = await loads.burst(users, round === 0 ? warmUpMs : turnMs, window)
      if (users.length < size || cluster.dropsSilentUsers) closeAll()
      return { 'a second': { amount: count, per: seconds }, [CPU]: { amount: cpuMs, per: count } }
    }
    play.leave = async () => {
      if (users.length === 0) return
      closeAll()
      await delay(LEAVING_MS)
    }
    return play
  }

async function connectReaders({ connectReader }: Cluster, count: number): Promise<User[]> {
  if (connectReader === undefined) throw new Error('this system has no reads')
  return await Promise.all(Array.from({ length: count }, connectReader))
}

const reads = crowd({ connect: connectReaders, turnMs: READS_TURN_MS, window: 1, hasLeadIn: true })

/** These count from the moment at which the network wakes, so work that a node puts off is paid for in its next turn. */
const TRANSFERS: Crowd = { connect: (cluster, count) => cluster.connectCrowd(count), turnMs: TRANSFERS_TURN_MS }
const transfers = crowd(TRANSFERS)

async function connectOverHttp({ connectHttpCrowd }: Cluster, count: number): Promise<User[]> {
  if (connectHttpCrowd === undefined) throw new Error('this system takes no inputs over HTTP')
  return await connectHttpCrowd(count)
}

/** Each user has one transfer under way, so no two transfers share a signature. */
const SINGLES: Crowd = { ...TRANSFERS, turnMs: SINGLES_TURN_MS, window: 1, isSized: true }

const startAfterKill =
  ({ cluster, loads }: Network): Player =>
  async () => {
    const user = await cluster.connect(0)
    await loads.burst([user], 0, TRANSFERS_BEFORE_KILL)
    user.close()
    const { cpuS, readyS } = await loads.startAfterKill()
    return { 's of CPU': { amount: cpuS, per: 1 }, 'until it answers, s': { amount: readyS, per: 1 } }
  }

/** A scene's rows run in this order, so that a crowd's transfers do not weigh on the other rows. */
export const ROWS = {
  'paused-delay': {
    title: 'Answer after a pause, with delay',
    scene: DELAYED,
    seconds: 45,
    playerOf: loneUser(PAUSE_MS)
  },
  'next-delay': {
    title: 'Answer, next request at once, with delay',
    scene: DELAYED,
    seconds: 25,
    playerOf: loneUser(0)
  },
  paused: { title: 'Answer after a pause', scene: LOOPBACK, seconds: 90, playerOf: loneUser(PAUSE_MS) },
  next: { title: 'Answer, next request at once', scene: LOOPBACK, seconds: 60, playerOf: loneUser(0) },
  reads: { title: 'Reads', scene: LOOPBACK, seconds: 45, playerOf: reads },
  rate: { title: 'Transfers in batches', scene: LOOPBACK, seconds: 100, playerOf: transfers },
  crowd: { title: 'Transfers of a crowd, over WebSocket', scene: LOOPBACK, seconds: 90, playerOf: crowd(SINGLES) },
  http: {
    title: 'Transfers of a crowd, over HTTP',
    scene: LOOPBACK,
    seconds: 90,
    playerOf: crowd({ ...SINGLES, connect: connectOverHttp })
  },
  'sqlite-200mb': {
    title: 'Transfers in batches, SQLite of 200 MB',
    scene: SQLITE_200_MB,
    seconds: 90,
    playerOf: transfers
  },
  'sqlite-200mb-node': {
    title: 'Transfers in batches, SQLite of 200 MB, Node.js',
    scene: { ...SQLITE_200_MB, isOnNodeSqlite: true },
    seconds: 90,
    playerOf: transfers
  },
  'sqlite-1gb': {
    title: 'Transfers in batches, SQLite of 1 GB',
    scene: SQLITE_1_GB,
    seconds: 100,
    playerOf: crowd({ ...TRANSFERS, warmUpMs: LARGE_WARM_UP_MS }),
    alsoAccounts: SQLITE_200_MB.sqliteAccounts
  },
  start: {
    title: 'A start after a kill, SQLite of 1 GB',
    scene: SQLITE_1_GB,
    seconds: 30,
    playerOf: startAfterKill,
    isOwn: true
  },
  'paused-down': {
    title: 'Answer after a pause, with delay and one validator down',
    scene: ONE_DOWN,
    seconds: 45,
    playerOf: loneUser(PAUSE_MS, ONE_DOWN)
  },
  'next-down': {
    title: 'Answer, next request at once, with delay and one validator down',
    scene: ONE_DOWN,
    seconds: 45,
    playerOf: loneUser(0, ONE_DOWN)
  }
} satisfies Record<string, Row>

export type RowName = keyof typeof ROWS
