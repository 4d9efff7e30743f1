/**
 * A node's configuration as the rest of the code sees it, after load.ts has checked hp.cfg and filled in the defaults.
 */

import type { KeyPair } from '../base/crypto/index.ts'
import type { History } from '../base/model/history.ts'
import type { ConsensusConfig } from '../base/model/index.ts'
import type { ContractLimits } from '../contract/limits.ts'
import type { SandboxOptions } from '../contract/sandbox/types.ts'
import type { ReadLimits, UserLimits } from './user-limits.ts'

export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal' | 'silent'

export interface NetworkConfig {
  /** What the node calls itself to its peers. */
  name?: string
  /** IP address to bind. */
  host: string
  /** libp2p over WebSocket; null when off. */
  wsPort: number | null
  /** libp2p over TCP; null when off. */
  tcpPort: number | null
  /** Multiaddrs to dial. */
  peers: string[]
  /** Multiaddrs to announce to peers. If the list is empty, the bound addresses are announced. */
  announce: string[]
  /** Connections to peers in all. */
  maxConnections: number
  maxConnectionsPerAddress: number
  /** Connections that have not finished their handshake yet. */
  maxPendingConnections: number
  /** Only validators and `observers` may connect. */
  restrict: boolean
  observers: string[]
  /** Whether others can dial this node; 'auto' finds out. */
  reachability: 'auto' | 'public' | 'private'
  /** Whether this node serves others as relay. */
  relay: 'auto' | 'on' | 'off'
  /** Multiaddrs of the relays to use. If the list is empty, any connected relay may be used. */
  relays: string[]
  relayCount: number
  upnp: 'auto' | 'on' | 'off'
  mdns: boolean
  webrtc: boolean
  /** host:port */
  stun: string[]
}

/** The limits of the user server that hp.cfg sets. */
export type UserLimitsConfig = Omit<UserLimits, 'handshakeMs' | 'pingMs' | 'closeMs'>

export interface UsersConfig {
  /** IP address to bind. */
  host: string
  /** WebSocket for users; null when off. */
  port: number | null
  /** The port for HotPocket 0.6 clients; null or absent when off. */
  hpPort?: number | null
  /** The addresses and networks of the trusted proxies; absent if there are none. */
  proxies?: string[]
  /** The origins of the pages that may use the ports; absent if the operator has listed none. */
  origins?: string[]
  /** `port` serves only WebSockets. */
  isHttpOff?: boolean
  limits: UserLimitsConfig
  /** `pubmaxrefused` */
  refusedBytesPerDay: number
  /** Absolute paths of PEM files; null for plain ws. */
  tls: { certPath: string; keyPath: string } | null
}

/** The limits of the contract that each node sets for itself; those in ConsensusConfig are agreed. */
export type ContractLimitsConfig = Omit<ContractLimits, keyof ConsensusConfig | `npl${string}`>

export interface ContractConfig {
  /** Absolute path of the executable. */
  binary: string
  /** The bare name that hp.cfg gives, if `binary` was found for it on PATH. */
  nameOnPath?: string
  args: string[]
  /** The original program's settings, if it has any. */
  settings?: string[]
  limits: ContractLimitsConfig
  sandbox: SandboxOptions
  /** Interpreters start ahead of their ledger unless this is false. */
  startsAhead?: boolean
  /** A resident program stays alive between executions unless this is false. */
  keepsResident?: boolean
  /** Reads of a resident program are compared with those of a new process. */
  checksReads?: boolean
  /** A `hotpocket` contract gets the node's secret key. */
  getsKey?: boolean
  /** A `hotpocket` contract may name peers to dial. */
  choosesPeers?: boolean
}

/** hp.cfg, checked and normalised. */
export interface NodeConfig {
  /** Absolute path of the node directory. */
  dir: string
  keys: KeyPair
  /** Absolute path of the secret key's own file, if it has one. */
  keyFile?: string
  /** The keys of hp.cfg as they were loaded, with the environment's, and without the secret key. */
  settings?: Record<string, unknown>
  /** The keys of hp.cfg that come from the environment; absent if there are none. */
  overridden?: string[]
  contractId: string
  /** The network's initial config. A running network may have agreed on changes since. */
  consensus: ConsensusConfig
  network: NetworkConfig
  users: UsersConfig
  /** The address of the metrics and the console; absent when off. */
  admin?: { host: string; port: number }
  contract: ContractConfig
  /** A config that a program has built itself may lack this, and gets the defaults. */
  reads?: ReadLimits
  /** Ledgers to keep. */
  history: History
  /** The hashes of the recoveries that the operator accepts; absent if there are none. */
  recoveries?: string[]
  /** Disk space for the checkpoints from which `replay` starts; none are kept if this is absent. */
  historyStateBytes?: number
  /** False hides this node's recent results from other validators. */
  sharesResults?: boolean
  logLevel: LogLevel
  /** Valid but doubtful settings, one line each. */
  warnings: string[]
}
