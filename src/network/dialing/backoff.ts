/**
 * Computes how long the dialer waits before it retries a node, and how many dials run concurrently. The backoff is
 * exponential, and also grows with the number of unreachable nodes, so that the total rate of dials is bounded in a
 * large network. A trusted peer that was lost recently is retried "eagerly", because it is probably restarting.
 */

import { backoffAfter } from '../../base/util/pause.ts'
import type { Context } from '../context.ts'
import type { NetworkLimits } from '../limits.ts'
import type { Members } from '../members.ts'
import type { Peers } from '../peers/peers.ts'
import type { Target } from './dial-target.ts'

/** The priority of a dial: 0 for a validator, 1 for a configured peer, 2 for any other node. Each has its own queue. */
export type Rank = 0 | 1 | 2

/** For this long after a trusted peer is lost, or the network returns, retries are at most a second apart. */
const EAGER_MS = 60_000
const EAGER_REDIAL_MS = 1000

/**
 * The delay after a failed dial. It grows with the failures, and with the number of nodes that share the dial rate.
 *
 * @param waiting unreachable nodes of this or a better rank; with `isEager`, only the recently lost
 */
function redialDelayMs(failures: number, waiting: number, isEager: boolean, limits: NetworkLimits): number {
  const { redialMinMs, redialMaxMs, redialsPerSecond, eagerRedialsPerSecond } = limits
  const mostMs = isEager ? Math.min(EAGER_REDIAL_MS, redialMaxMs) : redialMaxMs
  const grownMs = backoffAfter(Math.min(failures, 20), { firstMs: redialMinMs, mostMs }) * (0.75 + Math.random() * 0.25)
  // The jitter is centred on this node's share, so that the total rate holds.
  const partMs = (waiting * 1000) / (isEager ? eagerRedialsPerSecond : redialsPerSecond)
  return Math.max(grownMs, partMs * (0.75 + Math.random() / 2))
}

/**
 * How many dials of a rank run in parallel. The sum stays below libp2p's limit, so no dial waits in its queue.
 * Untrusted nodes get few slots, because a peer can invent any number of them.
 */
export function maxConcurrentDials(rank: Rank, { maxParallelDials }: NetworkLimits): number {
  const byRank = { 0: maxParallelDials / 4, 1: maxParallelDials / 2, 2: Math.min(6, maxParallelDials / 8) }
  return Math.ceil(byRank[rank])
}

export function rankOf({ key }: Target, members: Members, validators = members.validators()): Rank {
  if (key === null) return 1
  if (validators.includes(key)) return 0
  return members.isConfigured(key) ? 1 : 2
}

/** The delay before the next dial of `target`, which shares the dial rate with the other `targets`. */
export function backoffMs(
  { members, peers, limits }: Context & { peers: Peers },
  targets: Iterable<Target>,
  target: Target
): number {
  const validators = members.validators()
  const rank = rankOf(target, members, validators)
  const eagerSinceMs = performance.now() - EAGER_MS
  const isEager = rank < 2 && target.eagerMs > eagerSinceMs
  let waiting = 0
  for (const each of targets) {
    const isAway = each.key === null || !peers.isResponsive(each.key)
    const isAlike = !isEager || each.eagerMs > eagerSinceMs
    if (isAway && isAlike && rankOf(each, members, validators) <= rank) waiting++
  }
  return redialDelayMs(target.failures, waiting, isEager, limits)
}
