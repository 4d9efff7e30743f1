/** Plays one step of a rolling upgrade, or a join, under load. Times are in seconds from the node's start. */
import { setTimeout as delay } from 'node:timers/promises'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import type { NodeProcess } from '../../../test/helpers/node-process.ts'
import type { Network } from './network.ts'
import { now, type Users } from './users.ts'

export interface Timing {
  awayS: number
  limitS: number
  /** The next validator stops as soon as `status` allows it, even if the node is not caught up. */
  isEager: boolean
}

export interface Outcome {
  /** From here on, the node is at most a second or a ledger behind the answers. Null if that is not within the limit. */
  caughtUpS: number | null
  /** When the node's `status` first allows the next stop. */
  allowedS: number | null
  /** The worst lag at which its `status`, or a peer's, has allowed that. */
  lagWhenAllowedS: number | null
  lagAtEndS: number
  /** The longest time without any answer after the next stop. */
  gapS: number | null
  /** The throughput during the return, as a share of that before it. */
  throughput: number
  copies: number
}

const POLL_MS = 400
const WARM_UP_S = 5
/** A node must stay caught up for this long, since it is briefly so after each copy. */
const STAYS_S = 5
const AFTER_STOP_S = { least: 8, most: 120 }

const namesNoAbsentee = (status: NodeStatus | null): boolean =>
  status?.conditions.every(({ code }) => code !== 'not-voting' && code !== 'validator-not-voting') === true

/** Follows one node until it is caught up. */
class Watch {
  readonly node: NodeProcess
  private readonly logged: number
  caughtUpSinceS: number | null = null
  allowedS: number | null = null
  lagWhenAllowedS: number | null = null
  lagS = 0
  isAllowed = false
  #executedSeq: number
  #hasExecuted = false

  constructor(node: NodeProcess, stoppedSeq: number, logged: number) {
    this.node = node
    this.logged = logged
    this.#executedSeq = stoppedSeq
  }

  get copies(): number {
    return this.node
      .log()
      .slice(this.logged)
      .filter(({ event }) => event === 'state-copied').length
  }

  async poll(users: Users, peer: NodeStatus | null, atS: number): Promise<void> {
    const own = await this.node.status()
    const seq = own?.lastExecution?.seq ?? 0
    this.#hasExecuted ||= seq > this.#executedSeq
    this.#executedSeq = Math.max(this.#executedSeq, seq)
    this.lagS = users.lagOf(this.#executedSeq)
    const isCaughtUp = this.#hasExecuted && this.lagS <= Math.max(1, (peer?.pace.lastLedgerMs ?? 0) / 1000)
    this.caughtUpSinceS = isCaughtUp ? (this.caughtUpSinceS ?? atS) : null
    this.isAllowed = own?.sync === 'synced' && own.role === 'validator' && namesNoAbsentee(own)
    if (this.isAllowed) this.allowedS ??= atS
    const isMember = this.node.publicKey !== ''
    if (this.isAllowed || (isMember && namesNoAbsentee(peer)))
      this.lagWhenAllowedS = Math.max(this.lagWhenAllowedS ?? 0, this.lagS)
  }
}

const worstOf = (values: (number | null)[]): number | null =>
  values.includes(null) ? null : Math.max(...(values as number[]))

async function takeAway(network: Network, awayS: number): Promise<Watch[]> {
  const returning = network.nodes.slice(network.staying.length)
  await Promise.all(returning.map((node) => node.stop()))
  const seq = (await network.nodes[0]?.status())?.seq ?? 0
  await delay(1000 * awayS)
  const watches = returning.map((node) => new Watch(node, seq, node.log().length))
  await Promise.all(returning.map((node) => node.start()))
  return watches
}

/** With as many stopped as the quorum can spare, the returned nodes are needed. */
async function stopNext(network: Network, users: Users): Promise<number> {
  const next = network.staying.slice(-network.scene.returning)
  users.origins = network.staying.filter((node) => !next.includes(node)).map(({ userUrl }) => userUrl)
  const fromS = now()
  await Promise.all(next.map((node) => node.stop()))
  await delay(1000 * AFTER_STOP_S.least)
  while (users.longestGap(now() - 3, now()) > 2.9 && now() < fromS + AFTER_STOP_S.most) await delay(POLL_MS)
  const gapS = users.longestGap(fromS, now())
  users.offer(0)
  await Promise.all(next.map((node) => node.start()))
  return gapS
}

export async function playReturn(network: Network, users: Users, { awayS, limitS, isEager }: Timing): Promise<Outcome> {
  const isJoin = network.scene.event === 'join'
  await delay(1000 * (isJoin ? 4 * WARM_UP_S : WARM_UP_S))
  const watches = isJoin ? [new Watch(await network.invite(), 0, 0)] : await takeAway(network, awayS)
  const startS = now()
  const before = users.perSecond(startS - (isJoin ? 3 * WARM_UP_S : awayS - WARM_UP_S), startS)
  let caughtUpS: number | null = null
  for (let atS = 0; atS < limitS; atS = now() - startS) {
    const peer = (await network.nodes[0]?.status()) ?? null
    await Promise.all(watches.map((watch) => watch.poll(users, peer, atS)))
    const sinceS = worstOf(watches.map(({ caughtUpSinceS }) => caughtUpSinceS))
    if (sinceS !== null && atS - sinceS >= STAYS_S) caughtUpS ??= sinceS
    if (watches.every(({ isAllowed }) => isAllowed) && (isEager || caughtUpS !== null)) break
    await delay(POLL_MS)
  }
  const allowedS = worstOf(watches.map((watch) => watch.allowedS))
  const endS = caughtUpS === null ? now() : startS + Math.max(caughtUpS, allowedS ?? 0)
  return {
    caughtUpS,
    allowedS,
    lagWhenAllowedS: worstOf(watches.map(({ lagWhenAllowedS }) => lagWhenAllowedS)),
    lagAtEndS: Math.max(...watches.map(({ lagS }) => lagS)),
    throughput: users.perSecond(startS, endS) / before,
    copies: Math.max(...watches.map(({ copies }) => copies)),
    gapS: isJoin || allowedS === null ? null : await stopNext(network, users)
  }
}
