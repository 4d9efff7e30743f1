/**
 * The types at the boundary of the network layer: its options, what it needs from the node (`LocalNode`), its events,
 * and its descriptions of peers. The UNL is the list of validators, `seq` and `lcl` are the number and hash of the last
 * closed ledger, and hello is the handshake on each new connection.
 */

import type { Logger } from 'pino'
import type { KeyPair } from '../base/crypto/index.ts'
import type { Hash, PublicKey } from '../base/model/index.ts'
import type { PeerFacts } from '../base/model/peer.ts'
import type { FailedDial } from './dial-outcome.ts'
import type { NetworkLimits } from './limits.ts'
import type { NonVotingReason } from './non-voting-reasons.ts'

export type Role = 'validator' | 'observer'

/** What the node says about itself. The network id covers the first group, whose fields are sent to explain a mismatch. */
export interface SelfDescription {
  contractId: string
  /** Hash of the initial UNL. */
  unlHash: Hash
  /** Hash of the initial consensus parameters. */
  configHash: Hash
  genesisStateRoot: Hash
  threshold: number
  roundtimeMs: number
  minRoundtimeMs: number
  /** Hash of the initial byte and time limits. */
  limitsHash: Hash

  role: Role
  seq: number
  lcl: Hash
  /** The recoveries that the operator has named. One that is not in the ledgers yet has the number 0. */
  recoveries?: { hash: Hash; seq: number }[]
  /** What keeps the node from voting, or would if it were a validator. */
  nonVotingReasons?: NonVotingReason[]
  /** The node has every ledger, and deletes none. */
  fullHistory?: boolean
  /** It cannot give an adapted program the agreed world. Only its status tells that. */
  lacksWorld?: boolean
  /** The node erases what is older than this, or has no such limit if it is 0. */
  historyMs?: number
  /** What the node calls itself. Nothing proves it. */
  name?: string
}

/** The message that each side sends in the hello handshake. */
export interface HelloInfo extends SelfDescription {
  /** The oldest wire version that the sender offers. */
  protocolVersion: number
  /** The newest wire version that the sender speaks. A release that speaks only one leaves it out. */
  newestVersion?: number
  agent: string
  networkId: Hash
  publicKey: PublicKey
  /** Multiaddrs with /p2p. */
  addresses: string[]
  timeMs: number
  /** Random for each start of the node, 32 hex digits. */
  instance: string
  /** The sender has no other connection to the receiver. */
  alone: boolean
  /** The sender serves as relay. */
  relay: boolean
  /** The multiaddr from which the sender sees the receiver. */
  observed: string
}

/** A relay to which a node is connected. */
export interface RelayUse {
  relay: PublicKey
  /** The validators that the node reaches through it. A spare relay carries none. */
  carries: PublicKey[]
  /** The node's settings let it take calls through this relay. */
  isUsable: boolean
}

export interface PeerStatus {
  seq: number
  lcl: Hash
  role: Role
  agent: string
  /** Multiaddrs with /p2p. */
  addresses: string[]
  /** The node serves as relay. */
  relay: boolean
  /** Members of the UNL to which the node has no working connection. */
  unreached: PublicKey[]
  /** Empty if all its links to validators are direct, and absent if it has not said. */
  relays?: RelayUse[]
  nonVotingReasons?: NonVotingReason[]
  fullHistory?: boolean
  lacksWorld?: true
}

export type TransportName = 'tcp' | 'ws' | 'wss' | 'webrtc'

export interface PeerInfo extends PeerFacts {
  publicKey: PublicKey
  /** In the current UNL of this node. */
  inUnl: boolean
  /** True if it is connected and has sent something in the last seconds. */
  isResponsive: boolean
  /** The role that the peer claims. */
  role: Role | null
  transport: TransportName | null
  /** The last ledger that it had when it connected; absent while it is not connected. */
  helloSeq?: number
  /** The shortest round trip on the connection in use, once one is measured. */
  minLatencyMs?: number
  /** The newest wire version that the peer speaks; null while not connected. */
  wireVersion: number | null
  /** The same in its last hello, even a refused one; null if there was none. */
  lastWireVersion: number | null
  /** The reasons for not voting that it reports. Null while it is not connected, or if its release reports none. */
  nonVotingReasons: NonVotingReason[] | null
  /** Whether it says that it keeps every ledger; null in the same cases. */
  fullHistory: boolean | null
  /** Present if it says that it cannot give an adapted program the agreed world. */
  lacksWorld?: true
  /** The age at which it says that it erases data, or 0 for none; absent unless it is connected and says so. */
  historyMs?: number
  /** The relays of its links to validators; absent unless it is connected and has said. */
  relays?: RelayUse[]
  /** ms since the epoch. */
  connectedSince: number | null
  /** The time of `lastError`, in ms since the epoch. */
  lastErrorAt: number | null
  /** While it is not connected: the addresses that have failed since it last was. */
  failedDials?: FailedDial[]
  /** Set if the last error is a refusal at hello. The code may be any text of the peer. */
  refusal?: Refusal
  /** ms since the epoch; null when it is not banned. */
  bannedUntil: number | null
}

export interface RelayInfo {
  publicKey: PublicKey
  peerId: string
  /** ms since the epoch. */
  since: number
  /** Full multiaddrs at which this node is reached through it. */
  addresses: string[]
}

export interface PortMappingInfo {
  protocol: 'upnp' | 'nat-pmp'
  /** IP address and port that the router forwards. */
  externalHost: string
  externalPort: number
  internalPort: number
}

export interface ReachabilityInfo {
  /** Whether other nodes can dial this one. */
  state: 'public' | 'private' | 'unknown'
  /** How that is known: the operator said so (config, announce), or peers tried. */
  source: 'config' | 'announce' | 'peers'
  /** IP addresses from which peers see this node. */
  observed: string[]
  /** An estimate. `none`: there is no NAT. `cone`: the NAT preserves source ports. `symmetric`: it changes them. */
  natKind: 'none' | 'cone' | 'symmetric' | 'unknown'
  /** Full multiaddrs that others are told. */
  addresses: string[]
  /** Full public multiaddrs at which a peer has dialled this node back. */
  confirmed?: string[]
  /** For each peer that has dialled this node directly, the address by which it says that it came in. */
  dialledAt: string[]
  /** Reservations at relays. */
  relays: RelayInfo[]
  /** This node serves as relay now. */
  offersRelay: boolean
  portMappings: PortMappingInfo[]
  /** Why there is no port mapping though one was asked for, or null. */
  portMappingError: string | null
}

export type Topic = 'consensus' | 'npl'
/**
 * `uncharged` accepts a message that the peer had to send, such as a forwarded message or its one proposal for a
 * ledger.
 * The time is not charged to the peer, so the handler must bound it.
 */
export type GossipValidation = 'accept' | 'uncharged' | 'ignore' | 'reject'
/** `from` is the peer that delivered the message, which need not be its author. */
export type GossipHandler = (content: Uint8Array, from: PublicKey) => GossipValidation

export interface PublishOptions {
  /** The content was published before, and must also reach the peers that have seen it. */
  resend?: boolean
}

export interface NetworkEvents {
  /** The peer has passed hello. */
  'peer:connect': { publicKey: PublicKey; role: Role; address: string }
  /** The peer has passed hello and listens to both topics: what is published now reaches it. */
  'peer:ready': { publicKey: PublicKey }
  'peer:disconnect': { publicKey: PublicKey; reason: string }
  'peer:status': { publicKey: PublicKey; status: PeerStatus }
  /** A peer was refused at hello, by us or by it; once for each peer and reason. */
  'peer:refused': { publicKey: PublicKey; reason: string; by: 'us' | 'peer' }
  'peer:banned': { publicKey: PublicKey; reason: string }
  /** The peer is connected directly now, after it was through a relay. */
  'peer:direct': { publicKey: PublicKey; address: string }
}

/** The node that a network serves. */
export interface LocalNode {
  /** The UNL in force. */
  validators(): PublicKey[]
  describe(): SelfDescription
  /** The oldest wire version with which a peer is accepted. By default every version that this node speaks will do. */
  oldestWire?(peer: PublicKey): number
  /** Says why a peer with this network id is on another branch of the chain, or returns null. */
  judgeBranch?(theirs: HelloInfo): string | null
  /** Whether users wait for this node. Untrusted peers then get only a small share of its time. */
  isBusy?(): boolean
  /** The answer to strangers who want to join. Without it they get none. */
  invitation?(): Uint8Array
  /** Whether `restrict` lets this peer in, although it is neither a validator nor in `observers`. */
  isGuest?(peer: PublicKey): boolean
  /** Whether this connected peer gets only this node's status: no gossip, and no answer to any other request. */
  isHeld?(peer: PublicKey): boolean
  /** Whether the peer was a validator, and has been removed. */
  wasRemoved?(peer: PublicKey): boolean
  /** Makes a stranger a guest if its claim to an invitation holds. Returns the reason of a refusal, or null. */
  enter?(claim: Uint8Array, from: PublicKey): string | null
  /** Passes a stranger's claim on to an inviter for which this node relays. */
  introduce?(request: Uint8Array, from: PublicKey): Promise<void>
}

export interface NetworkOptions {
  keyPair: KeyPair
  networkId: Hash
  node: LocalNode
  listen: {
    /** An IP address; 0.0.0.0 or :: for all. */
    host: string
    /** Ports; 0 for any free one, null for none. */
    wsPort: number | null
    tcpPort: number | null
  }
  /** The multiaddrs to announce instead of the listening addresses. */
  announce?: string[]
  /** Multiaddrs with or without /p2p; dialled for ever. */
  peers: string[]
  /** Only members of the UNL, guests and `observers` may connect. */
  restrict?: boolean
  observers?: PublicKey[]
  /** Whether others can dial this node; 'auto' asks peers to try. */
  reachability?: 'auto' | 'public' | 'private'
  /** Whether this node serves as a relay; 'auto' does so when it can be dialled. */
  relay?: 'auto' | 'on' | 'off'
  /** The multiaddrs of the relays to use. Without any, every connected relay may be used. */
  relays?: string[]
  /** How many relays to hold ready. */
  relayCount?: number
  /** Whether to ask the router to forward the ports. */
  upnp?: 'auto' | 'on' | 'off'
  mdns?: boolean
  webrtc?: boolean
  /** STUN servers, host:port. */
  stun?: string[]
  /** The peer store is `<dataDir>/peers`. */
  dataDir: string
  agentVersion: string
  limits?: Partial<NetworkLimits>
  log: Logger
}

export interface Refusal {
  by: 'us' | 'peer'
  code: string
  /** Present if the refused node was a validator, and has been removed. */
  isRemoval?: true
}
