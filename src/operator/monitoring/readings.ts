/**
 * The Prometheus metrics that are sampled from the node at each scrape, such as its sync state, peers and disk space.
 * Each reading is a name, a help text and a value. metrics.ts renders them, and has the event-driven metrics.
 */

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { SPARE } from '../../base/leveldb/file-names.ts'
import type { WebhookStatus } from '../../base/model/webhook.ts'
import { measureSizedDisk } from '../../base/system/disk-room.ts'
import { statOrNull } from '../../base/util/files.ts'
import { contractPaths } from '../../config/index.ts'
import { DUTIES } from '../admin-api/conditions.ts'
import type { AdminSource, Finding, NodeStatus, SyncState } from '../admin-api/index.ts'
import { measureLimits } from '../diagnosis/limits.ts'
import type { NodeView } from '../node-view.ts'
import { cached } from './cached.ts'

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
  'forked',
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
      ...readConditions(status),
      ...readValidators(node, status),
      ...readResilience(status),
      ...readWebhooks(status),
      ...readPeers(node),
      ...readUsers(node),
      ['disk_free_bytes', 'Available space on the file system of hist/.', disk?.freeBytes ?? null],
      ['disk_size_bytes', 'Size of the file system of hist/.', disk?.totalBytes ?? null],
      [
        'backup_timestamp_seconds',
        'When the last backup succeeded; 0 if none is recorded.',
        toSeconds(status.backup.last?.atMs ?? 0)
      ],
      ['backup_failed', '1 if the last attempt at a backup failed.', Boolean(status.backup.failure)],
      [
        'backup_copy_timestamp_seconds',
        'When the last backup arrived at the destination of `--copy-to`, and was read back; 0 if none has.',
        toSeconds(status.backup.copy?.last?.atMs ?? 0)
      ],
      ['backup_copy_failed', '1 if the last attempt to copy a backup failed.', Boolean(status.backup.copy?.failure)],
      [
        'limit_used_ratio',
        'How much of each growth limit is used; 1 is all of it.',
        measureLimits(node, status.backup).map(({ name, ratio }): Series => [{ limit: name }, ratio])
      ],
      ['ledger_store_bytes', 'Size of hist/ledgers, measured once a minute.', storeBytes],
      ['state_bytes', "Size of the contract's state.", state.bytes],
      ['state_files', "Files in the contract's state.", state.files]
    ]
  }
}

/** Files are examined one at a time, which leaves the thread pool to consensus. A compaction may remove some meanwhile. */
async function measureFolder(path: string): Promise<number> {
  let bytes = 0
  for (const name of await readdir(path))
    if (!name.startsWith(SPARE)) bytes += (await statOrNull(join(path, name)))?.size ?? 0
  return bytes
}

function readProgress(node: NodeView, status: NodeStatus): Reading[] {
  const { version, role, seq, sync } = status
  const identity = { version, role, public_key: node.publicKey, network_id: node.networkId }
  return [
    ['node_info', 'The identity of this node; always 1.', [[identity, 1]]],
    [
      'sync_state',
      '1 for the current state of this node, as `hp-p2p status` shows it; 0 for the other states.',
      STATES.map((state) => [{ state }, state === sync])
    ],
    [
      'unexpected_errors_total',
      'Errors that no part of the node has handled, and that it has survived.',
      node.strayErrors.count
    ],
    ['sandboxed', '1 if the contract runs in a sandbox.', node.engine.status.contract.sandbox.active],
    ['ledger_sequence', 'Number of the last closed ledger.', seq],
    ['ledger_timestamp_seconds', 'Agreed time of the last closed ledger.', toSeconds(status.lclTimeMs)],
    [
      'roundtime_seconds',
      'Agreed time between the ledgers of an idle network (roundtime).',
      toSeconds(status.pace.roundtimeMs)
    ],
    [
      'execution_timeout_seconds',
      'Agreed time limit of an execution (exectimeout).',
      toSeconds(node.chain.agreed.execTimeoutMs)
    ],
    [
      'pending_changes',
      'Changes of the validators, settings or program awaiting approval.',
      status.pendingChanges.length
    ],
    [
      'lag_seconds',
      'Age of the oldest ledger that this node has not executed, while it is behind; 0 while it is caught up.',
      toSeconds(status.lag?.ms ?? 0)
    ],
    [
      'paused_seconds_total',
      'Time for which this validator has delayed its proposals, so that another could catch up.',
      toSeconds(node.engine.status.pausedMs)
    ],
    [
      'queued_ledgers',
      'Ledgers that this node has yet to fetch or to execute, or whose agreed outputs it waits for.',
      by('queue', {
        fetch: Math.max(0, node.engine.status.targetSeq - seq),
        execute: node.engine.status.backlog,
        outputs: status.outputsAwaited
      })
    ]
  ]
}

function readConditions({ conditions }: NodeStatus): Reading[] {
  const alarms = conditions.filter(({ severity }) => severity !== 'note')
  return [
    [
      'conditions',
      'The conditions that `hp-p2p status` shows, counted by code. docs/troubleshooting.md lists the codes.',
      conditions.map(({ code, severity }) => [{ code, severity }, 1])
    ],
    [
      'broken',
      '1 if a warning or a problem breaks this duty of the node.',
      DUTIES.map((duty) => [{ duty }, alarms.some(({ breaks }) => breaks.includes(duty))])
    ]
  ]
}

/** Only validators get series of their own, because anybody can connect as an observer with ever new keys. */
function readValidators(node: NodeView, { quorum, notVoting, slow }: NodeStatus): Reading[] {
  const named = (findings: Finding[]): Series[] =>
    node.chain.agreed.unl.map((validator) => [{ validator }, findings.some(({ publicKey }) => publicKey === validator)])
  const others = node.chain.agreed.unl.filter((key) => key !== node.publicKey).map((key) => node.network.peer(key))
  const each = (read: (peer: (typeof others)[number]) => Value): Series[] =>
    others.map((peer) => [{ validator: peer.publicKey }, read(peer)])
  const oldestSynced = node.engine.status.oldestSyncedSeq
  const offsets = others.flatMap(({ clockOffsetMs }) => clockOffsetMs ?? []).sort((a, b) => a - b)
  return [
    ['validators', 'Number of validators on the validator list (UNL).', quorum.validators],
    [
      'validators_present',
      'Validators that are connected to this node, including this node if it is a validator.',
      quorum.present
    ],
    ['validators_needed', 'Votes needed to close a ledger (the quorum).', quorum.needed],
    [
      'validators_equivocating',
      'Validators that signed conflicting proposals or votes.',
      new Set(node.engine.status.evidence.flatMap(({ validator, state }) => (state === 'excused' ? [] : validator)))
        .size
    ],
    ['validator_connected', '1 if the validator is connected.', each(({ connected }) => connected)],
    ['validator_not_voting', '1 if the validator does not vote; `hp-p2p status` says why.', named(notVoting)],
    [
      'validator_slow',
      '1 if the validator is so slow that the others close ledgers without waiting for it. This node is listed too.',
      named(slow)
    ],
    [
      'validator_round_trip_seconds',
      'Round-trip time to the validator.',
      each(({ latencyMs }) => toSeconds(latencyMs))
    ],
    [
      'validator_lag_ledgers',
      'How many ledgers the validator is behind this node. Ledgers that may have closed since its last report do not count.',
      each(({ seq }) => (seq === null ? null : Math.max(0, oldestSynced - seq)))
    ],
    [
      'clock_offset_seconds',
      "The median of the other validators' clocks, minus this node's.",
      toSeconds(offsets[Math.floor(offsets.length / 2)] ?? null)
    ]
  ]
}

function readResilience({ resilience }: NodeStatus): Reading[] {
  const count = (role: string): Value => resilience?.needs.filter((need) => need.as === role).length ?? null
  return [
    [
      'survivable_failures',
      'How many nodes may fail before the network halts. Absent while that is not known.',
      resilience && resilience.survives.least === resilience.survives.most ? resilience.survives.least : null
    ],
    [
      'indispensable_nodes',
      'Nodes whose loss would halt the network. voter: the quorum needs its vote. relay: validators reach each other only through it.',
      by('as', { voter: count('voter'), relay: count('relay') })
    ]
  ]
}

function readWebhooks({ webhooks = [] }: NodeStatus): Reading[] {
  const each = (read: (webhook: WebhookStatus) => Value): Series[] =>
    webhooks.map((webhook) => [{ integration: webhook.name }, read(webhook)])
  const attempts = webhooks.flatMap(({ name: integration, delivered, failed }): Series[] => [
    [{ integration, result: 'delivered' }, delivered],
    [{ integration, result: 'failed' }, failed]
  ])
  return [
    ['webhook_lag_seconds', 'Age of the oldest event that waits for the webhook.', each(({ lagMs }) => lagMs / 1000)],
    ['webhook_stopped', '1 if the webhook waits for its operator.', each(({ state }) => state === 'stopped')],
    [
      'webhook_info',
      "Always 1. `error` is the code of the webhook's last error, or `none`.",
      webhooks.map(({ name, lastError }) => [{ integration: name, error: lastError?.code ?? 'none' }, 1])
    ],
    ['webhook_attempts_total', 'Attempts to deliver an event.', attempts],
    ['webhook_replies_refused_total', 'Replies that the contract has refused.', each(({ refused }) => refused)]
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
    [
      'peer_traffic_bytes_total',
      "Bytes of messages exchanged with peers, without libp2p's overhead.",
      by('direction', network.traffic())
    ]
  ]
}

function readUsers({ gateway: { server }, engine }: NodeView): Reading[] {
  const status = server?.status()
  if (status === undefined) return []
  const { inputsTaken: taken, inputsRefused: refused, http } = status
  return [
    ['users', 'Users connected to this node.', status.users],
    [
      'users_held',
      'Users from whom this node has paused reading, until it has room for more inputs.',
      status.heldUsers
    ],
    ['user_connections', 'Authenticated user connections.', status.connections],
    ['user_handshakes', 'Connections that have not authenticated yet.', status.pendingHandshakes],
    ['user_connections_refused_total', 'Connections refused by rate limits.', status.connectionsRefused],
    [
      'user_buffered_bytes',
      'Bytes of outputs not yet sent to users, and of their messages not yet fully received.',
      status.bufferedBytes
    ],
    [
      'user_inputs_total',
      "Inputs from this node's users, by whether the node took or refused them.",
      by('result', { taken, refused })
    ],
    ['user_outputs_total', "Outputs sent to this node's users.", status.outputsSent],
    ['http_connections', "HTTP connections on the users' port.", http?.connections ?? 0],
    ['http_open_requests', 'HTTP requests that are being read, served or streamed.', http?.open ?? 0],
    ['http_responses_total', "HTTP responses on the users' port.", by('status', http?.answeredByStatus ?? {})],
    ['pending_inputs', 'Inputs that wait for a ledger.', engine.status.pendingInputs],
    ['pending_input_bytes', 'Bytes of the inputs that wait for a ledger.', engine.status.pendingBytes]
  ]
}
