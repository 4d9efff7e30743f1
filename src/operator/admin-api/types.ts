/**
 * The JSON that the admin API returns about a node, and the interface through which its server queries the node. Times
 * are ms since the epoch, and sizes are bytes.
 */

import type { Agreement, DifferenceStatus } from '../../base/model/differences.ts'
import type { VerifyResult } from '../../base/model/history.ts'
import type { Hash, LastExecution, PublicKey } from '../../base/model/index.ts'
import type { LagStatus } from '../../base/model/lag.ts'
import type { PeerFacts } from '../../base/model/peer.ts'
import type { SkippedEvent, WebhookStatus } from '../../base/model/webhook.ts'
import type { ContentView, LedgerSummary, LedgerView } from '../../storage/ledger/views.ts'
import type { Condition, Severity } from './conditions.ts'
import type { IntegrationOperations } from './integrations.ts'
import type { ConfigView, PendingChangeView, UnlView } from './membership.ts'
import type { AdminOperations, BackupStatus, StateRootView } from './operations.ts'
import type { QueryRequest } from './query.ts'
import type { RequestSearch, RequestsFound } from './request-list.ts'
import type { UndoneDeploy } from './rollout.ts'

export type { Agreement, DifferenceStatus }

export interface NodeId {
  publicKey: PublicKey
  peerId: string
  /** Null before the first ledger is known. */
  networkId: Hash | null
  /** The id to publish, which names the present validators too. */
  fullNetworkId: string
  contractId: string
  /** Multiaddrs with the peer id, to hand to others. */
  multiaddrs: string[]
}

export type NodeRole = 'validator' | 'observer'
/**
 * `synced`: the node keeps up with the newest ledger that it knows of. `catching-up`: it fetches or executes missed ledgers.
 * `waiting-for-quorum`: no path leads to a quorum. `stalled`: a quorum is within reach, but no ledger closes.
 * `diverged`: the node's results differ from the agreed results. `forked`: the validators have gone on with another
 * chain, and the node serves no users.
 */
export type SyncState =
  'starting' | 'synced' | 'catching-up' | 'waiting-for-quorum' | 'stalled' | 'diverged' | 'forked' | 'stopping'

export interface QuorumStatus {
  /** Votes that close a ledger. */
  needed: number
  /** The connected validators, including this node. */
  present: number
  validators: number
  /** The validators that are not connected. */
  missing: PublicKey[]
}

/** What the network withstands, judged from who reaches whom. */
export interface Resilience {
  /** Whether ledgers can close; null if that is not known. While it is false, nothing is predicted. */
  closes: boolean | null
  /** How many nodes may fail, whichever they are. The bounds differ where something is not known. */
  survives: { least: number; most: number }
  /** The loss of any of these halts the network. Without a `relay`, enough validators vote, but do not hear each other. */
  needs: { publicKey: PublicKey; as: 'voter' | 'relay' }[]
  /** The nodes for which that is not known. */
  mayNeed: PublicKey[]
  /** The validators whose removal halts the network. */
  unremovable: PublicKey[]
  /** The validators that have not told this node which of their links are relayed. */
  unreported: PublicKey[]
}

/** What is wrong with a validator, as far as this node can tell. */
export interface Finding {
  publicKey: PublicKey
  /** Completes a sentence that begins with the validator's name. */
  found: string
  remedy: string
}

/** A validator that ledgers do not wait for. */
export interface SlowValidator extends Finding {
  /** It is set if no fault is known: the validator is far away, or has not been late for long. */
  explanation?: 'distant' | 'recent'
}

/** A validator that does not vote. */
export interface Absentee extends Finding {
  /** Other validators reach an `unreachable` validator, and none reaches one that is `down`. A `frozen` one is connected. */
  cause: 'down' | 'unreachable' | 'refused' | 'banned' | 'too-old' | 'frozen' | 'lagging' | 'silent'
}

export interface PaceStatus {
  roundtimeMs: number
  minRoundtimeMs: number
  /** The duration of the last ledger's round, or null before the first ledger. */
  lastLedgerMs: number | null
  ledgersPerMinute: number
}

export interface ExecutionStatus extends LastExecution {
  /** What the next ledger has said about this result. It is absent until that ledger has closed. */
  agreement?: Agreement
}

export interface NodeStatus extends Omit<NodeId, 'multiaddrs'> {
  /** The name that the node announces, if it has one. */
  name?: string
  version: string
  /** The node takes only validators and the nodes that they admit. */
  isClosed: boolean
  role: NodeRole
  /** Hash of the last closed ledger. */
  lcl: Hash
  seq: number
  /** When the last ledger closed; null for genesis. */
  lclTimeMs: number | null
  /** How far agreed time is ahead of the clocks; 0 when it is not. */
  timeAheadMs: number
  sync: SyncState
  /** Set while the node is behind, and so cannot propose. */
  lag?: LagStatus
  /** Set while the network may have ledgers of which this node knows nothing. `ageMs` is the age of ledger `seq`. */
  cutOff?: { seq: number; ageMs: number; reason: string }
  quorum: QuorumStatus
  /** Absent on a chain that the validators have abandoned. */
  resilience?: Resilience
  /** The last connection error of each missing validator, by key. */
  whyMissing: Record<PublicKey, string>
  /** The validators that do not vote, which may include this node. */
  notVoting: Absentee[]
  /** The validators that ledgers do not wait for, which may include this node. */
  slow: SlowValidator[]
  peers: number
  /** Connections of users to this node. */
  users: number
  /** HTTP on the users' port. It is absent where that is off. */
  http?: { connections: number; open: number; answeredByStatus: Record<string, number> }
  pendingInputs: number
  pace: PaceStatus
  lastExecution: ExecutionStatus | null
  lastDifference: DifferenceStatus | null
  /** The last deploy, if the network has undone it. */
  undoneDeploy: UndoneDeploy | null
  /** The number of ledgers whose outputs must still be fetched from peers, or are not yet known to be here. */
  outputsAwaited: number
  /** Changes of the config that are approved and not in force. */
  pendingChanges: PendingChangeView[]
  backup: BackupStatus
  uptimeS: number
  /** Absent if the node has none. */
  webhooks?: WebhookStatus[]
  /** The WebSocket URLs on which the node listens for users. */
  userUrls: string[]
  /** Multiaddrs for peers. */
  addresses: string[]
  /** Whether peers can dial this node, its addresses at relays, and the public ones that peers have confirmed. */
  reach: { state: 'public' | 'private' | 'unknown'; relayed: string[]; confirmed?: string[] }
  /** The worst comes first. */
  conditions: Condition[]
}

export interface PeerRow extends PeerFacts {
  publicKey: PublicKey | null
  /** Set for a stranger that has knocked at this closed node, and waits to be admitted. */
  waitingSinceMs?: number
  /** Set if two waiting nodes use this key. */
  isDuplicate?: true
  role: NodeRole | 'unknown'
  transport: string | null
  synced: boolean | null
  connectedSinceMs: number | null
  lastErrorAtMs: number | null
  /** Set while the peer is not connected. */
  diagnosis?: PeerDiagnosis
  /** Null when it is not banned. */
  bannedUntilMs: number | null
}

/** Why a peer is not connected. */
export interface PeerDiagnosis {
  /** The last dial of each address. `outcome` is a word for programs, and `found` says the same for people. */
  tried: { address: string; outcome: string; found: string; atMs: number }[]
  /** True if `lastError` says no more than `tried`. */
  isDialError?: boolean
  remedy: string
}

/** The progress of the current state copy, or the outcome of the last copy. */
export interface StateCopyView {
  running: boolean
  phase: string
  /** The size of the whole copy, of which `doneBytes` have arrived. */
  totalBytes: number
  doneBytes: number
  fetchedBytes: number
  /** Bytes that were found on this node and needed no fetch. */
  localBytes: number
  totalFiles: number
  sources: number
  badSources: number
  elapsedMs: number
  /** The time of the last progress. */
  atMs: number
}

/** The contract's state. */
export interface StateView {
  /** The last committed root. */
  root: Hash
  /** False when the snapshot does not hold a committed root. */
  isIntact: boolean
  /** Null until the first scan after a start. */
  files: number | null
  bytes: number | null
  /** Null if no copy was needed since the start. */
  copy: StateCopyView | null
}

export type CheckState = 'ok' | Severity

export interface DoctorCheck {
  /** The subject of the check, in a word or two. */
  name: string
  state: CheckState
  found: string
  /** The remedy, or null if no action is needed. */
  advice: string | null
  /** The condition that the check has found. Every warning and problem has one. */
  code?: string
  breaks?: Condition['breaks']
  subject?: string
  /** Set if the line only adds to a condition that another line reports. */
  isDetail?: boolean
  causedBy?: Condition['causedBy']
}

/** The ledger that a verification has reached, and its last one. Both are null while none runs. */
export interface VerifyProgress {
  seq: number | null
  lastSeq: number | null
}

export interface DoctorReport {
  /** True if the running node answered, and false if only its directory was examined. */
  running: boolean
  checks: DoctorCheck[]
}

export type { ContentView, LedgerSummary, LedgerView, VerifyResult }

export type LedgerRef = number | Hash | 'latest'

/** A running node as its operator sees it; the composition root implements it. */
export interface AdminSource extends AdminOperations {
  id(): NodeId
  recoveries(): Promise<string[]>
  status(): NodeStatus
  peers(): PeerRow[]
  unl(): UnlView
  config(): ConfigView
  state(): StateView
  /** Looks for the newest ledger that agrees on a state. */
  stateRoot(root: Hash): Promise<StateRootView>
  /** Examines the node and its machine, which takes a few seconds at most. */
  doctor(): Promise<DoctorReport>
  ledger(ref: LedgerRef): Promise<LedgerView | null>
  /** At most `count` ledgers from `from` upwards. */
  ledgers(from: number, count: number): Promise<LedgerSummary[]>
  /** Verifies the whole chain without blocking the node. This may take long. */
  verify(onProgress: (seq: number, lastSeq: number) => void): Promise<VerifyResult>
  /** Issues a link to the console. A node without `adminport` first opens `port`, or a free port, on the loopback. */
  consoleLink(port: number | undefined): Promise<ConsoleLink>
  /** Closes each user's HTTP connection after its next response. */
  endKeepAlive(): void
  /** Starts a query on the agreed state, and returns the lines that query.ts describes. An abort stops it. */
  query(request: QueryRequest, signal: AbortSignal): AsyncIterable<Uint8Array>
  searchLedgers(search: LedgerSearch): Promise<LedgersFound>
  searchRequests(search: RequestSearch): Promise<RequestsFound>
  integrations: IntegrationOperations
  skipEvent(request: SkipRequest): Promise<SkippedEvent>
  resumeWebhook(request: ResumeRequest): Promise<{ from: number }>
}

export interface SkipRequest {
  /** The integration's name. */
  name: string
  /** The id of the event. The default is whichever is failing. */
  event?: string | undefined
  /** Tells the contract that the call's effect is unknown. */
  reply?: boolean | undefined
}

export interface ResumeRequest {
  name: string
  /** The ledger with which to begin again. The default is to stay in place. */
  from?: number | undefined
}

/** Asks for the ledgers that hold inputs of one user. */
export interface LedgerSearch {
  /** The user's public key, or its first digits. */
  user: string
  /** The first ledger to examine. The default is the newest or the oldest, according to the direction. */
  from?: number | undefined
  /** The search goes from newer to older ledgers, unless this is set. */
  upwards?: boolean | undefined
  count?: number | undefined
}

export interface LedgersFound {
  /** In the order of the search. */
  ledgers: LedgerSummary[]
  /** One answer examines a limited number of ledgers. This is the `from` with which to go on, or null at the end. */
  next: number | null
}

/** The link signs one browser in as the operator. */
export interface ConsoleLink {
  url: string
  validS: number
  /** False if the port also takes connections from other machines. */
  isLoopback?: boolean
}

/** The most ledgers that one answer lists. */
export const MAX_LEDGERS = 1000
export const DEFAULT_LEDGERS = 20
