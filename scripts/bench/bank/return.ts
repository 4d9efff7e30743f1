/**
 * A validator returns to a busy network, in the same way for every contender.
 *
 * Each validator has the same share of a core, together with its application. Without that, the returning one would
 * take the CPU from the others, which no separate machine can. All contenders get the same load,
 * so that each returning validator has missed as many transfers.
 *
 * The figure owes nothing to a node's own verdict: it compares the blocks that two nodes have executed. It counts only
 * if the users still get their answers once another validator is down, which needs the votes of the returned one.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { listDescendants } from '../../../src/contract/process/process-tree.ts'
import { CpuShares } from '../return/machines.ts'
import { type Cluster, connectInTurn, type User } from '../rival/cluster.ts'
import { drawArrivals, offer } from './arrivals.ts'
import type { Network, Player, Turn } from './contest.ts'

export const RETURN = { cores: 0.3, rate: 150, awayS: 30 }

const USERS = 400
/** Only the first nodes have users, because the last two are killed. */
const GATEWAYS = 2
const WARM_UP_MS = 6000
const CAPACITY_MS = 8000
const LEAD_IN_MS = 3000
const POLL_MS = 250
/** A node is caught up while it has executed what the first node had this long ago. */
const LAG_MAX_MS = 1000
/** It must stay so for this long, since a node is briefly caught up after each copy of the state. */
const STAYS_MS = 5000
const RETURN_MAX_MS = 150_000
const AFTER_NEXT_KILL_MS = 5000
/** More than a turn can take. */
const ARRIVALS_MS = 300_000

/** Returns the time from which on a node has stayed caught up. */
async function awaitCaughtUp(cluster: Cluster, node: number): Promise<number> {
  const startMs = performance.now()
  const heights: { atMs: number; height: number }[] = []
  let sinceMs: number | null = null
  while (sinceMs === null || performance.now() - sinceMs < STAYS_MS) {
    if (performance.now() - startMs > RETURN_MAX_MS)
      throw new Error(`the returned validator is not caught up after ${RETURN_MAX_MS / 1000} s`)
    await delay(POLL_MS)
    const [height, own] = await Promise.all([cluster.executed(0), cluster.executed(node).catch(() => 0)])
    const atMs = performance.now()
    heights.push({ atMs, height })
    const due = heights.findLast((earlier) => earlier.atMs <= atMs - LAG_MAX_MS) ?? { height }
    sinceMs = own >= due.height ? (sinceMs ?? atMs) : null
  }
  return sinceMs
}

/** Returns the times, on the clock of `performance`, of the node's start, its being caught up, and the next kill. */
async function leaveAndReturn(cluster: Cluster, enter: (node: number) => void) {
  const last = cluster.size - 1
  await delay(LEAD_IN_MS)
  await cluster.kill(last)
  await delay(1000 * RETURN.awayS)
  const startMs = performance.now()
  cluster.start(last)
  enter(last)
  const caughtUpMs = await awaitCaughtUp(cluster, last)
  const killMs = performance.now()
  await cluster.kill(last - 1)
  await delay(AFTER_NEXT_KILL_MS)
  return { startMs, caughtUpMs, killMs }
}

async function measure(
  { cluster, loads }: Network,
  users: User[],
  shares: CpuShares,
  round: number,
  rate: number
): Promise<Turn> {
  await loads.burst(users, WARM_UP_MS, 1)
  for (const [index, pid] of cluster.pids().entries())
    shares.enter(index % cluster.size, listDescendants(pid, Number.POSITIVE_INFINITY))
  shares.limitEach(RETURN.cores)
  const { count, seconds } = await loads.burst(users, CAPACITY_MS, 1)

  const arrivals = drawArrivals(round, rate, ARRIVALS_MS)
  const over = new AbortController()
  const offeredMs = performance.now()
  const [waits, { startMs, caughtUpMs, killMs }] = await Promise.all([
    offer(users, arrivals, over.signal),
    leaveAndReturn(cluster, (node) => shares.enter(node, [cluster.pids()[node] as number])).finally(() => over.abort())
  ])
  const waitsDue = (fromMs: number, toMs = Number.POSITIVE_INFINITY): number[] =>
    waits.filter((_, index) => {
      const dueMs = offeredMs + (arrivals[index] as number)
      return dueMs >= fromMs && dueMs < toMs
    })
  return {
    s: { amount: caughtUpMs - startMs, per: 1000 },
    'capacity, a second': { amount: count, per: seconds },
    'median latency while it is away, ms': { waits: waitsDue(offeredMs + LEAD_IN_MS, startMs), share: 0.5 },
    'median latency while it returns, ms': { waits: waitsDue(startMs, caughtUpMs), share: 0.5 },
    'slowest answer after the next kill, ms': { waits: waitsDue(killMs), share: 1 }
  }
}

/** All turns use the same groups, because a group cannot be removed while it has a zombie of a network that still runs. */
let shares: CpuShares | undefined

function openShares(validators: number): CpuShares {
  const opened = new CpuShares(validators * RETURN.cores)
  process.once('exit', () => opened.remove())
  return opened
}

/** Takes one turn, after which a validator stays down. */
export const returning =
  (network: Network, _: number, rate: number): Player =>
  async (round) => {
    const users = await connectInTurn(USERS, (index) => network.cluster.connect(index % GATEWAYS, index))
    shares ??= openShares(network.cluster.size)
    try {
      return await measure(network, users, shares, round, rate)
    } finally {
      for (const user of users) user.close()
      shares.release()
    }
  }
