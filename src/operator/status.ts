/**
 * Connects a running node to the admin API (src/operator/admin-api). It builds the JSON for `hp-p2p status`, `peers` and `state`
 * from the node's components, derives the sync state, and adds the conditions.
 */

import { VERSION } from '../base/util/package.ts'
import type { PeerInfo } from '../network/index.ts'
import { verifyKept } from '../storage/ledger/index.ts'
import { measureTree, type SyncProgress } from '../storage/state/index.ts'
import type { AdminSource, NodeStatus, PeerRow, StateView, SyncState } from './admin-api/index.ts'
import { readBackupStatus } from './backup/index.ts'
import { findAbsentees } from './diagnosis/absentees.ts'
import { isHeldByValidators, mayLackLedgers } from './diagnosis/after-restore.ts'
import { toConditions } from './diagnosis/check.ts'
import { timeAheadMs } from './diagnosis/clock.ts'
import { runChecks } from './diagnosis/conditions.ts'
import { awaitsNewerBackups } from './diagnosis/cut-off.ts'
import { diagnose } from './diagnosis/missing-peers.ts'
import { examineNode } from './diagnosis/running.ts'
import { findSlow } from './diagnosis/slow-validators.ts'
import { findStandstill } from './diagnosis/standstill.ts'
import { isFirstCopy } from './diagnosis/state.ts'
import { operateIntegrations, refusing } from './integrations.ts'
import { listLedgers, searchLedgers, showLedger } from './ledger-reads.ts'
import { pendingChanges, viewConfig, viewUnl } from './membership.ts'
import { type NodeView, quorumStatus } from './node-view.ts'
import { createOperations } from './operations.ts'
import { Queries } from './queries.ts'
import { searchRequests } from './requests/search.ts'
import { judgeNode, reachesQuorum } from './resilience/topology.ts'
import { findStateRoot } from './state-diff.ts'

/** A node that has closed no ledger since its start counts as 'starting' for at least this long. */
const STALL_MS = 3000

/** What the admin API shows of a running node. */
export function createAdminSource(node: NodeView, consoleLink: AdminSource['consoleLink']): AdminSource {
  const queries = new Queries(node.reads)
  return {
    id: () => ({ ...idsOf(node), multiaddrs: node.network.addresses() }),
    recoveries: () => node.ledgers.numberRecoveries(),
    status: () => statusOf(node),
    peers: () => peerRows(node),
    unl: () => viewUnl(node),
    config: () => viewConfig(node),
    state: () => viewState(node),
    stateRoot: (root) => findStateRoot(node.ledgers, root),
    doctor: () => examineNode(node, () => statusOf(node)),
    ledger: (ref) => showLedger(node.ledgers, ref),
    ledgers: (from, count) => listLedgers(node.ledgers, from, count),
    searchLedgers: (search) => searchLedgers(node.ledgers, search),
    searchRequests: (search) => searchRequests(node.ledgers, node.config.dir, search),
    query: (request, signal) => queries.start(request, signal),
    integrations: operateIntegrations(node.integrations, {
      lastSeq: () => node.ledgers.tip().seq,
      nodeKey: () => node.publicKey,
      webhooks: node.webhooks,
      log: node.log
    }),
    verify: async (onProgress) => await verifyKept(node.ledgers, { onProgress }),
    skipEvent: refusing(({ name, event, reply }) => node.webhooks.skip(name, event, reply)),
    resumeWebhook: refusing(({ name, from }) => node.webhooks.resume(name, from)),
    consoleLink,
    endKeepAlive: () => node.gateway.server?.endKeepAlive(),
    ...createOperations(node)
  }
}

function idsOf({ publicKey, network: { peerId }, networkId, chain, genesis: { contractId } }: NodeView) {
  return { publicKey, peerId, networkId, fullNetworkId: chain.dates.fullIdOf(networkId), contractId }
}

function statusOf(node: NodeView): NodeStatus {
  const { config, engine, ledgers, network, gateway } = node
  const consensus = node.chain.agreed
  const { tip, lag } = engine.status
  const reach = network.reachability()
  const served = gateway.server?.status()
  const { cutOff } = node.reads
  const webhooks = node.webhooks.status()
  const backup = readBackupStatus(config.dir)
  // The standstill is computed once, so that the sync state and the conditions cannot disagree.
  const standstill = findStandstill(node)
  // Seen from an abandoned chain, healthy validators look faulty, and every remedy for them would be wrong.
  const { isAbandoned } = node.engine.status
  const notVoting = isAbandoned ? [] : findAbsentees(node, standstill !== null, mayLackLedgers(node))
  const facts: NodeStatus = {
    version: VERSION,
    ...(config.network.name && { name: config.network.name }),
    ...idsOf(node),
    isClosed: node.config.network.restrict,
    role: engine.status.isValidator ? 'validator' : 'observer',
    lcl: ledgers.tip().hash,
    seq: ledgers.tip().seq,
    lclTimeMs: tip.seq === 0 ? null : tip.timeMs,
    timeAheadMs: timeAheadMs(node),
    sync: syncState(node, standstill !== null),
    ...(lag && { lag }),
    ...(cutOff && { cutOff }),
    quorum: quorumStatus(node),
    ...(!isAbandoned && { resilience: judgeNode(node, standstill !== null) }),
    whyMissing: Object.fromEntries(
      network
        .peers()
        .flatMap(({ publicKey, inUnl, connected, lastError }) =>
          inUnl && !connected && lastError !== null ? [[publicKey, lastError]] : []
        )
    ),
    notVoting,
    slow: findSlow(node, notVoting),
    peers: network.peers().filter((peer) => peer.connected).length,
    users: served?.connections ?? 0,
    ...(served?.http && { http: served.http }),
    pendingInputs: node.engine.status.pendingInputs,
    pace: {
      roundtimeMs: consensus.roundtimeMs,
      minRoundtimeMs: consensus.minRoundtimeMs,
      lastLedgerMs: node.engine.status.lastLedgerMs,
      ledgersPerMinute: node.engine.status.ledgersPerMinute
    },
    lastExecution: viewExecution(node),
    lastDifference: node.engine.status.lastDifference,
    undoneDeploy: node.trials.undone,
    outputsAwaited: node.engine.status.outputsAwaited,
    pendingChanges: pendingChanges(node),
    backup,
    uptimeS: Math.floor((Date.now() - node.startedAtMs) / 1000),
    ...(webhooks.length > 0 && { webhooks }),
    userUrls: [served?.address ?? [], served?.hotPocketAddress ?? []].flat(),
    addresses: network.addresses(),
    reach: {
      state: reach.state,
      relayed: reach.relays.flatMap(({ addresses }) => addresses),
      confirmed: reach.confirmed ?? []
    },
    conditions: []
  }
  return { ...facts, conditions: toConditions(runChecks(node, facts, standstill)) }
}

function viewExecution({ engine }: NodeView): NodeStatus['lastExecution'] {
  const { lastExecution } = engine.status
  const agreement = lastExecution && engine.status.agreementOn(lastExecution.seq)
  return lastExecution && { ...lastExecution, ...(agreement && { agreement }) }
}

function syncState(node: NodeView, isStalled: boolean): SyncState {
  if (node.signal.aborted || node.engine.status.isDraining) return 'stopping'
  if (node.engine.status.isAbandoned) return 'forked'
  if (isHeldByValidators(node)) return 'waiting-for-quorum'
  if (node.engine.status.diverged !== null) return isFirstCopy(node) ? 'catching-up' : 'diverged'
  if (node.engine.status.isCatchingUp || node.engine.status.lag !== null) return 'catching-up'
  if (!reachesQuorum(node)) return 'waiting-for-quorum'
  if (isStalled) return 'stalled'
  return isStarting(node) || awaitsNewerBackups(node) ? 'starting' : 'synced'
}

/** Until a ledger closes, the lag says nothing, although the node may still examine its state or execute stored ledgers. */
function isStarting({ engine: { status } }: NodeView): boolean {
  if (status.agreedState === null || status.awaitedObservers.length > 0) return true
  return status.awaitsFirstLedger && (status.silenceMs < STALL_MS || status.backlog > 0)
}

function peerRows(node: NodeView): PeerRow[] {
  const all = node.network.peers()
  const waiting = node.network.waiting().map(
    ({ publicKey, claimedName, address, sinceMs, lastMs, isDuplicate }): PeerRow => ({
      ...peerRow(node, node.network.peer(publicKey)),
      ...{ claimedName, address, waitingSinceMs: sinceMs, lastError: 'waits to be admitted', lastErrorAtMs: lastMs },
      ...(isDuplicate && { isDuplicate })
    })
  )
  const known = all
    .filter((peer) => !waiting.some(({ publicKey }) => publicKey === peer.publicKey))
    .map((peer) => ({ ...peerRow(node, peer), ...(!peer.connected && { diagnosis: diagnose(peer, all) }) }))
  return [...known, ...waiting]
}

function peerRow(node: NodeView, peer: PeerInfo): PeerRow {
  const oldest = node.engine.status.oldestSyncedSeq
  return {
    publicKey: peer.publicKey,
    peerId: peer.peerId,
    claimedName: peer.claimedName,
    lastSeenMs: peer.lastSeenMs,
    role: peer.role ?? (peer.inUnl ? 'validator' : 'unknown'),
    connected: peer.connected,
    connections: peer.connections,
    address: peer.address,
    addresses: peer.addresses,
    relayed: peer.relayed,
    relay: peer.relay,
    transport: peer.transport,
    direction: peer.direction,
    latencyMs: peer.latencyMs,
    clockOffsetMs: peer.clockOffsetMs,
    agent: peer.agent,
    seq: peer.seq,
    lcl: peer.lcl,
    synced: peer.seq === null ? null : peer.seq >= oldest,
    offersRelay: peer.offersRelay,
    unreached: peer.unreached,
    score: peer.score,
    bytesIn: peer.bytesIn,
    bytesOut: peer.bytesOut,
    connectedSinceMs: peer.connectedSince,
    lastError: peer.lastError,
    lastErrorAtMs: peer.lastErrorAt,
    bannedUntilMs: peer.bannedUntil,
    banReason: peer.banReason
  }
}

function viewState(node: NodeView): StateView {
  const tree = node.state.scannedTree
  const size = tree === undefined ? null : measureTree(tree)
  const { copy } = node.engine.status.stateRepair
  return {
    root: node.state.committedRoot,
    isIntact: node.state.isIntact,
    files: size?.files ?? null,
    bytes: size?.bytes ?? null,
    copy: copy === null ? null : { ...copyView(copy.progress), running: copy.running, atMs: copy.atMs }
  }
}

function copyView(progress: SyncProgress) {
  const { phase, totalBytes, doneBytes, fetchedBytes, localBytes, totalFiles, sources, badSources, elapsedMs } =
    progress
  return { phase, totalBytes, doneBytes, fetchedBytes, localBytes, totalFiles, sources, badSources, elapsedMs }
}
