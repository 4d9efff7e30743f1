/**
 * All tunable limits and timeouts of the network layer, with their defaults. A "share" is a fraction of this node's
 * time, and its "burst" is how many ms may be used in one go. "Trusted" peers are the validators (the UNL) and the
 * configured peers. protocols/network.md explains the values. On a slow link, peers/delay.ts extends the timeouts.
 */

/** The time to open a stream, where it cannot follow the peer's round trip. */
export const STREAM_OPEN_MS = 30_000

const KIB = 1024
const MIB = 1024 * KIB

/** The limits on what a peer may send, open, hold or request, and on how long it may take. */
export const DEFAULT_LIMITS = {
  /** Bytes of one gossip message without its frame; at most 4 MiB, above which gossipsub delivers nothing. */
  maxGossipBytes: MIB,
  /**
   * The fraction of this node's time that one validator's gossip may take; more waits unread.
   * The fraction is twice the median validator's use, clamped between `gossipShareLeast` and `gossipShare`.
   */
  gossipShare: 0.15,
  gossipShareLeast: 0.06,
  gossipBurstMs: 200,
  /** The fraction for the gossip of all peers outside the UNL together. They have little to publish. */
  outsiderGossipShare: 0.02,
  outsiderGossipBurstMs: 50,
  /** The fraction for answers to one trusted peer, while the node is busy. */
  answerShare: 0.1,
  answerBurstMs: 200,
  /** The fraction for all traffic of untrusted peers together, while the node is busy. */
  outsiderShare: 0.1,
  outsiderBurstMs: 100,
  /** Buffered gossip from all peers outside the UNL together, mostly incomplete frames. */
  maxUnreadGossipBytes: 32 * MIB,
  /** Bytes that wait to be sent to one slow peer before its gossip stream is reset. */
  maxGossipBacklogBytes: 64 * MIB,
  /** Memory that waits to be sent to all peers outside of the UNL together before the slowest one's stream is reset. */
  maxUnsentGossipBytes: 128 * MIB,

  /** The sustained rate and the burst of one peer's requests, for a handler that sets no limit of its own. */
  requestsPerSecond: 500,
  requestsBurst: 2000,
  /** The most concurrent requests of one peer, over all handlers. */
  maxParallelRequestsPerPeer: 64,
  maxRequestBytes: 64 * KIB,
  maxResponseBytes: 64 * MIB,
  /** Time that a request may take to connect and open its stream. */
  dialTimeoutMs: 5000,
  firstByteTimeoutMs: 10_000,
  totalTimeoutMs: 60_000,
  /** A handler is aborted after this time, and the stream is closed. */
  handlerTimeoutMs: 60_000,
  /** How long a reader or a writer may stall in the middle of a response. */
  stallTimeoutMs: 20_000,

  maxConnections: 400,
  maxConnectionsPerAddress: 128,
  maxConnectionsPerPeer: 3,
  maxPendingConnections: 64,
  /** Inbound sockets that have sent nothing yet. One more evicts the oldest of the address that has the most. */
  maxSilentSockets: 1024,
  inboundConnectionsPerSecond: 100,
  /** Connected peers outside the UNL. */
  maxObservers: 128,
  /** The most nodes for which this one acts as a relay. */
  maxRelayed: 1000,
  helloTimeoutMs: 30_000,
  /** The time from the accept of a socket to the end of libp2p's handshake. */
  upgradeTimeoutMs: 30_000,

  maxParallelDials: 128,
  /** The range of the backoff between dials of one node, while few nodes are unreachable. */
  redialMinMs: 250,
  redialMaxMs: 5000,
  /** The total rate of retries for each rank. The eager rate applies to recently lost peers. */
  redialsPerSecond: 2,
  eagerRedialsPerSecond: 20,
  /** A peer of another network is dialled no sooner than after this time. */
  mismatchRedialMs: 60_000,
  /** Failed dials after which a peer that is neither in the UNL nor configured is forgotten. */
  forgetAfterFailures: 20,
  /** How long the node of the higher key waits for the other one to dial. */
  dialTurnDelayMs: 300,

  maxKnownPeers: 1000,
  maxAddressesPerPeer: 12,
  peersExchangeIntervalMs: 30_000,
  /** While members of the UNL are missing, a few peers are asked for peers this often. */
  missingPeersIntervalMs: 3000,

  pingIntervalMs: 4000,
  pingTimeoutMs: 10_000,
  /** After this much silence a peer is pinged. */
  quietPeerAfterMs: 3000,
  /** After this much silence a connection is stale, and a second one is dialled. */
  doubtPeerAfterMs: 5500,
  /** After this much silence a peer is reported as unreached. */
  suspectPeerAfterMs: 10_000,
  /** After this much silence a peer is disconnected. */
  silentPeerTimeoutMs: 20_000,
  /**
   * A peer without gossip is reconnected after this time, which doubles with each failure up to eightfold.
   * Before that, its gossip streams are reopened at each third of this time.
   */
  noGossipTimeoutMs: 15_000,
  /** The shortest time between two announcements of this node's status. */
  statusIntervalMs: 2000,

  /**
   * Dial-backs wait this long after the start, while peers are busy with the node's return. Behind a NAT they do not
   * wait.
   */
  reachabilityDelayMs: 5000,

  /** The score at which a peer is disconnected and banned. The penalties are in scores.ts. */
  banBelowScore: -100,
  banMs: 60_000,
  /** The half-life with which a score decays towards zero. */
  scoreHalfLifeMs: 60_000
}

export type NetworkLimits = typeof DEFAULT_LIMITS

/** Lowers the socket limits, so that most of the process's `files` descriptors remain for stores, users and the contract. */
export function fitToOpenFiles(limits: NetworkLimits, files: number): NetworkLimits {
  const partOf = (limit: number, parts: number): number => Math.min(limit, Math.ceil(files / parts))
  return {
    ...limits,
    maxConnections: partOf(limits.maxConnections, 16),
    maxPendingConnections: partOf(limits.maxPendingConnections, 64),
    maxParallelDials: partOf(limits.maxParallelDials, 32),
    maxSilentSockets: partOf(limits.maxSilentSockets, 32)
  }
}

/** How a node makes itself reachable unless it is configured otherwise. */
export const DEFAULT_REACH = { reachability: 'auto', relay: 'auto', relayCount: 3 } as const
