/** Draws the map that judge.ts needs from what a running node sees, and from what its peers have reported. */

import type { PublicKey } from '../../base/model/index.ts'
import type { Clock } from '../../engine/api/data.ts'
import type { PeerInfo, RelayUse } from '../../network/index.ts'
import type { Resilience } from '../admin-api/index.ts'
import { HEARD_MS, Voters, type VotersView } from '../diagnosis/voters.ts'
import { type NodeView, quorumNeeded } from '../node-view.ts'
import { type Evidence, judgeNetwork, type LinkReport, listInTouch, type NetworkMap } from './judge.ts'

export type TopologyView = VotersView & Pick<NodeView, 'config'> & { clock?: Clock }

/** A ledger may still close this long after a link has ended, with the votes that came over it. */
const IN_FLIGHT_MS = 2000
/** A ledger stays news until the next one is this late. */
const LATE_MS = 10_000

/** @param candidates the observers that a change would make validators */
export function mapTopology(node: TopologyView, voters: Voters, candidates: readonly PublicKey[] = []): NetworkMap {
  const { publicKey: self, chain } = node
  const others = [...new Set([...chain.agreed.unl, ...candidates])].filter((key) => key !== self)
  const peers = others.map((key) => voters.peer(key))
  const reports = new Map<PublicKey, LinkReport>([[self, reportOwnLinks(node, peers)]])
  for (const { publicKey, isResponsive, unreached, relays = null } of peers)
    if (isResponsive) reports.set(publicKey, { unreached, relays })
  const answers = new Map<number, Map<PublicKey, boolean | null>>()
  return {
    self,
    validators: chain.agreed.unl,
    threshold: chain.agreed.threshold,
    reports,
    down: new Set(others.filter((key) => !voters.peer(key).connected && !voters.isReachedByOthers(key))),
    votes: (key, validators, quorum) => {
      // The judge asks again for each validator that might be removed.
      const known = answers.getOrInsertComputed(validators * 1000 + quorum, () => new Map())
      if (!known.has(key)) known.set(key, voters.votes(key, { validators, quorum }))
      return known.get(key) ?? null
    },
    shutOut: (validators) => listShutOut(node, validators)
  }
}

/** The report that this node sends is up to a second old, and leaves out observers. */
function reportOwnLinks({ network }: TopologyView, peers: readonly PeerInfo[]): LinkReport {
  const uses = new Map<PublicKey, RelayUse>(network.relayUses().map((use) => [use.relay, { ...use, carries: [] }]))
  for (const { publicKey, relay } of peers) {
    if (relay === null) continue
    const use = uses.get(relay) ?? { relay, carries: [], isUsable: false }
    uses.set(relay, { ...use, carries: [...use.carries, publicKey] })
  }
  const unreached = peers.filter(({ connected }) => !connected).map(({ publicKey }) => publicKey)
  return { unreached, relays: [...uses.values()] }
}

/** A closed network shuts out a removed validator, and the guests for which no other validator vouches. */
function listShutOut({ config, chain, guests }: TopologyView, validators: readonly PublicKey[]): PublicKey[] {
  if (!config.network.restrict) return []
  const staying = new Set(validators)
  const removed = chain.agreed.unl.filter((key) => !staying.has(key))
  if (removed.length === 0) return []
  const all = guests.lists.list()
  const isAdmitted = (node: PublicKey): boolean =>
    staying.has(node) ||
    config.network.observers.includes(node) ||
    all.some(({ key, host }) => key === node && staying.has(host))
  const orphans = all.filter(({ host }) => removed.includes(host)).map(({ key }) => key)
  return [...removed, ...orphans].filter((key) => !isAdmitted(key))
}

/** True if the last ledger is recent, and no validator has left since. An old one that was fetched proves nothing. */
function hasJustClosed({ engine, chain, network, clock = Date }: TopologyView, isDoubted = false): boolean {
  const { awaitsFirstLedger, silenceMs } = engine.status
  const recentMs = isDoubted ? HEARD_MS : chain.agreed.roundtimeMs + LATE_MS
  const ageMs = Math.max(silenceMs, clock.now() - engine.status.tip.timeMs)
  return !awaitsFirstLedger && ageMs < recentMs && ageMs + IN_FLIGHT_MS < network.sinceLossMs()
}

/** @param isStalled true if no ledger has closed for a long time */
export function judgeNode(node: TopologyView, isStalled: boolean): Resilience {
  const voters = new Voters(node, isStalled)
  const { unl } = node.chain.agreed
  const size = { validators: unl.length, quorum: quorumNeeded(node) }
  // An idle network's last ledger may be older than these faults.
  const isDoubted = unl.some((key) => ['frozen', 'self-reported'].includes(voters.findObstacle(key, size)?.cause ?? ''))
  const closed: Evidence = hasJustClosed(node, isDoubted) ? 'closed' : null
  return judgeNetwork(mapTopology(node, voters), isStalled ? 'overdue' : closed)
}

/** True if the messages of a quorum can reach this node, whether or not those validators vote. */
export function reachesQuorum(node: TopologyView): boolean {
  return listInTouch(mapTopology(node, new Voters(node))).length >= quorumNeeded(node) || hasJustClosed(node)
}

/** What the operator must do about a recovery. */
export function recoveryWarnings(node: NodeView): string[] {
  return node.engine.status.recoveryWarnings(reachesQuorum(node))
}
