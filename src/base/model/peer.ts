import type { Hash, PublicKey } from './ids.ts'

/** What the network layer knows of a peer, and the admin API passes on as it is. */
export interface PeerFacts {
  peerId: string
  /** What the peer calls itself. Nothing proves it, and several peers may claim one name. */
  claimedName?: string
  /** When an absent validator or configured peer was last heard, in ms since the epoch. */
  lastSeenMs?: number
  connected: boolean
  /** There is more than one only after simultaneous dials, or while a relayed link is replaced. */
  connections: number
  /** The remote address, or the first address to dial if the peer is not connected. */
  address: string | null
  /** Every address known, the best first. */
  addresses: string[]
  /** All bytes go through a relay; null while not connected. */
  relayed: boolean | null
  /** The relay that carries the connection. */
  relay: PublicKey | null
  direction: 'inbound' | 'outbound' | null
  /** The round-trip time. */
  latencyMs: number | null
  /** The peer's clock minus ours, as of its hello, good to about half a round trip. */
  clockOffsetMs: number | null
  agent: string | null
  /** The last ledger that the peer has reported. */
  seq: number | null
  lcl: Hash | null
  /** True if the peer offers to relay for other nodes. */
  offersRelay: boolean | null
  /** The validators that the peer reports as unreachable. */
  unreached: PublicKey[]
  /** A good peer has 0. At -100 the peer is disconnected and banned. */
  score: number
  /** Gossip and requests, without what libp2p itself sends; since the start of this node. */
  bytesIn: number
  bytesOut: number
  /** The reason why the peer is not connected. */
  lastError: string | null
  banReason: string | null
}
