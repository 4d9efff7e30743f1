/** The metrics that are read off the node at each scrape. */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { AdminSource, Finding, NodeStatus, SyncState } from '../../../admin/index.js'
import { statOrNull } from '../../../base/files.js'
import { contractPaths } from '../../../config/index.js'
import { measureSizedDisk } from '../../../system/disk-room.js'
import type { NodeView } from '../node-view.js'
import { cached } from './cached.js'

/** An unknown value is null, and its series is left out. */
type Value = number | boolean | null
type Series = [labels: Record<string, string>, value: Value]
/** A name that ends in `_total` is a counter, and any other is a gauge. */
export type Reading = [name: string, help: string, value: Value | Series[]]

const STORE_SIZE_MS = 60_000
const STATES: SyncState[] = [
  'starting',
  'synced',
  'catching-up',
  'waiting-for-quorum',
  'stalled',
  'diverged',
  'stopping'
]

const toSeconds = (ms: number | null): Value => (ms === null ? null : ms / 1000)
const by = (label: string, values: Record<string, Value>): Series[] =>
  Object.entries(values).map(([name, value]) => [{ [label]: name }, value])

export function createSampler(node: NodeView, admin: AdminSource): () => Promise<Reading[]> {
  const paths = contractPaths(node.config.dir)
  const measureStore = cached(STORE_SIZE_MS, () => measureFolder(paths.ledgers).catch(() => null))
  return async () => {
    const storeBytes = await measureStore()
    const disk = measureSizedDisk(paths.hist)
    const status = admin.status()
    const state = admin.state()
    return [
      ...readProgress(node, status),
      ...readValidators(node, status),
      ...readPeers(node),
      ...readUsers(node),
      ['disk_free_bytes', 'Available space on the file system of hist/.', disk?.freeBytes ?? null],
      ['disk_size_bytes', 'Size of the file system of hist/.', disk?.totalBytes ?? null],
      ['ledger_store_bytes', 'Size of hist/ledgers, measured once a minute.', storeBytes],
      ['state_bytes', "Size of the contract's state.", state.bytes],
      ['state_files', "Files in the contract's state.", state.files]
    ]
  }
}

/** Files are examined one at a time, which leaves the thread pool to consensus. A compaction may remove some meanwhile. */
async function measureFolder(path: string): Promise<number> {
  let bytes = 0
  for (const name of await readdir(path)) bytes += (await statOrNull(join(path, name)))?.size ?? 0
  return bytes
}

function readProgress(node: NodeView, status: NodeStatus): Reading[] {
  const { version, role, seq, sync } = status
  const identity = { version, role, public_key: node.publicKey, network_id: node.networkId }
  return [
    ['node_info', 'The identity of this node; always 1.', [[identity, 1]]],
    ['sync_state', '1 for the state that `status` shows.', STATES.map((state) => [{ state }, state === sync])],
    ['warnings', 'Warnings that `status` shows.', status.warnings.length],
    ['sandboxed', '1 if the contract runs in a sandbox.', node.runner.sandbox.active],
    ['ledger_sequence', 'Number of the last closed ledger.', seq],
    ['ledger_timestamp_seconds', 'Agreed time of the last closed ledger.', toSeconds(status.lclTimeMs)],
    ['roundtime_seconds', 'Agreed time between the ledgers of an idle network.', toSeconds(status.pace.roundtimeMs)],
    ['execution_timeout_seconds', 'Agreed time limit of a run.', toSeconds(node.chain.agreed.execTimeoutMs)],
    ['pending_changes', 'Changes of the config that wait for a quorum.', status.pendingChanges.length],
    [
      'queued_ledgers',
      'Ledgers that wait to be fetched, to be executed, or for their outputs.',
      by('queue', {
        fetch: Math.max(0, node.catchUp.target - seq),
        execute: node.backlog.size,
        outputs: status.outputsAwaited
      })
    ]
  ]
}

/** Only validators get series of their own, because anybody can connect as an observer with ever new keys. */
function readValidators(node: NodeView, { quorum, notVoting = [], slow = [] }: NodeStatus): Reading[] {
  const named = (findings: Finding[]): Series[] =>
    node.chain.agreed.unl.map((validator) => [{ validator }, findings.some(({ publicKey }) => publicKey === validator)])
  const others = node.chain.agreed.unl.filter((key) => key !== node.publicKey).map((key) => node.network.peer(key))
  const each = (read: (peer: (typeof others)[number]) => Value): Series[] =>
    others.map((peer) => [{ validator: peer.publicKey }, read(peer)])
  const oldestSynced = node.closes.oldestSynced(node.driver.tip.seq)
  const offsets = others.flatMap(({ clockOffsetMs }) => clockOffsetMs ?? []).sort((a, b) => a - b)
  return [
    ['validators', 'Size of the UNL.', quorum.validators],
    ['validators_present', 'Validators in touch, including this node.', quorum.present],
    ['validators_needed', 'Votes that close a ledger.', quorum.needed],
    ['validators_equivocating', 'Validators caught signing two proposals.', node.driver.equivocators.length],
    ['validator_connected', '1 if the validator is connected.', each(({ connected }) => connected)],
    ['validator_not_voting', '1 if the validator does not vote; `status` says why.', named(notVoting)],
    ['validator_slow', '1 if ledgers do not wait for the validator, which may be this node.', named(slow)],
    ['validator_round_trip_seconds', 'Round trip to the validator.', each(({ latencyMs }) => toSeconds(latencyMs))],
    [
      'validator_lag_ledgers',
      'Ledgers that the validator is behind, allowing for the age of its report.',
      each(({ seq }) => (seq === null ? null : Math.max(0, oldestSynced - seq)))
    ],
    [
      'clock_offset_seconds',
      "The median of the other validators' clocks, minus this node's.",
      toSeconds(offsets[Math.floor(offsets.length / 2)] ?? null)
    ]
  ]
}

function readPeers({ network }: NodeView): Reading[] {
  const known = network.peers()
  const connected = known.filter((peer) => peer.connected)
  const kinds = connected.map(({ inUnl, relayed, transport, direction }): Series => {
    const role = inUnl ? 'validator' : 'observer'
    return [{ role, route: relayed ? 'relayed' : 'direct', transport: transport ?? '', direction: direction ?? '' }, 1]
  })
  return [
    ['peers', 'Connected peers.', connected.length],
    ['peer_links', 'Connected peers by the kind of their connection.', kinds],
    ['peers_banned', 'Banned peers.', known.filter(({ bannedUntil }) => bannedUntil !== null).length],
    ['peer_traffic_bytes_total', "Gossip and requests, without libp2p's overhead.", by('direction', network.traffic())]
  ]
}

function readUsers({ users: { server, pending } }: NodeView): Reading[] {
  const status = server?.status()
  if (status === undefined) return []
  const { inputsTaken: taken, inputsRefused: refused, http } = status
  return [
    ['users', 'Users connected to this node.', status.users],
    ['users_held', 'Users paused by backpressure.', status.heldUsers],
    ['user_connections', 'Authenticated connections of users.', status.connections],
    ['user_handshakes', 'Connections that have not authenticated yet.', status.pendingHandshakes],
    ['user_connections_refused_total', 'Connections refused by rate limits.', status.connectionsRefused],
    ['user_buffered_bytes', 'Unsent outputs and incomplete messages.', status.bufferedBytes],
    ['user_inputs_total', "Inputs of this node's users.", by('result', { taken, refused })],
    ['user_outputs_total', "Outputs sent to this node's users.", status.outputsSent],
    ['http_connections', "Connections that speak HTTP on the users' port.", http?.connections ?? 0],
    ['http_open_requests', 'HTTP requests that are being read, served or streamed.', http?.open ?? 0],
    ['http_responses_total', "HTTP responses on the users' port.", by('status', http?.answeredByStatus ?? {})],
    ['pending_inputs', 'Inputs that wait for a ledger.', pending.size],
    ['pending_input_bytes', 'Bytes of the inputs that wait for a ledger.', pending.bytes]
  ]
}
