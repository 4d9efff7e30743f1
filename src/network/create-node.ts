/**
 * Creates the libp2p instance, with its transports, encryption, multiplexer and services. Dialling, connection limits
 * and liveness are implemented in this folder instead, because they must favour validators, so libp2p's own versions
 * are disabled or given generous limits here. The `repaired…` factories come from patches/.
 */

import { once } from 'node:events'
import { createServer } from 'node:net'
import type { GossipSubComponents } from '@libp2p/gossipsub'
import { identify } from '@libp2p/identify'
import type { ConnectionGater, Libp2p, Logger, PeerId, PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { createLibp2p, dnsaddrResolver } from 'libp2p'
import { errorCodeOf } from '../base/util/thrown.ts'
import { isRelayed, listenAddress } from './addresses/addresses.ts'
import { toPublicKey } from './addresses/peer-id.ts'
import type { Context } from './context.ts'
import { type BoundService, createBoundService } from './endpoint.ts'
import { NetworkError } from './errors.ts'
import { Gossip } from './gossip/gossip.ts'
import { STREAM_OPEN_MS } from './limits.ts'
import { createLocalDiscovery, createWebRtc } from './optional-services.ts'
import { createHolePunching } from './patches/hole-punching.ts'
import { keepingAddresses } from './patches/interfaces.ts'
import { limitHandshakes } from './patches/negotiation.ts'
import { repairedNoise } from './patches/noise.ts'
import { createPingService } from './patches/ping.ts'
import { createRelayServer } from './patches/relay.ts'
import { closeLingeringSockets } from './patches/socket.ts'
import { repairedTcp } from './patches/tcp.ts'
import { repairedWebSockets } from './patches/websockets.ts'
import { repairedYamux } from './patches/yamux.ts'
import type { Peers } from './peers/peers.ts'
import { RecentPeers } from './peers/recent-peers.ts'
import { gateStreams } from './protocols/stream-gate.ts'
import type { NatStatus } from './reach/nat-status.ts'
import type { Relays } from './reach/relays.ts'
import type { PeerScores } from './scores.ts'
import type { NetworkOptions } from './types.ts'
import { HANDSHAKE_SLACK_MAX_MS } from './wire/deadline.ts'

export interface NodeParts extends Context {
  peers: Peers
  scores: PeerScores
  nat: NatStatus
  relays: Relays
}

/** libp2p's limit on handshakes is this multiple of ours, since it also counts relayed handshakes. */
const RELAYED_PENDING = 4
/** Each open stream can hold a window of unread bytes. The limit on parallel requests is lower than this. */
const MAX_STREAMS_OF_PEER = 400

/** Node.js would restart such a timeout at every read and write. Hello and liveness.ts end silent connections sooner. */
const NO_SOCKET_TIMEOUTS = { inboundSocketInactivityTimeout: 0, outboundSocketInactivityTimeout: 0 }

/** libp2p creates several loggers for every stream, although they print nothing unless DEBUG is set. */
const SILENT: Logger = Object.assign(() => {}, {
  error: () => {},
  trace: () => {},
  enabled: false,
  newScope: () => SILENT
})

/** Returns a libp2p node that is not started yet. Throws NetworkError 'bad-address' or 'not-installed'. */
export async function createNode(
  parts: NodeParts,
  privateKey: PrivateKey
): Promise<Libp2p<BoundService & { gossip: Gossip }>> {
  const { options, limits, peers, scores, nat, members, dialGate } = parts
  const { host, wsPort, tcpPort } = options.listen
  const listen: string[] = []
  // On `::`, libp2p accepts only IPv6. IPv4 comes first, because lists of addresses get cut off.
  for (const each of host === '::' ? ['0.0.0.0', host] : [host]) {
    if (wsPort !== null) listen.push(listenAddress(each, wsPort, 'ws'))
    if (tcpPort !== null) listen.push(listenAddress(each, tcpPort, 'tcp'))
  }
  const mayConnect = (peerId: PeerId): boolean => {
    const key = toPublicKey(peerId)
    return key !== null && !scores.isBanned(key) && !members.isShutOut(key)
  }
  const gater: ConnectionGater = {
    denyDialMultiaddr: (address) => !dialGate.allows(address),
    denyInboundEncryptedConnection: (peerId: PeerId) => !mayConnect(peerId),
    denyOutboundEncryptedConnection: (peerId: PeerId) => !mayConnect(peerId),
    denyInboundRelayReservation: (peerId: PeerId) => !nat.offersRelay || !mayConnect(peerId),
    denyOutboundRelayedConnection: (from: PeerId, to: PeerId) => !mayConnect(from) || !mayConnect(to),
    denyInboundRelayedConnection: (_relay: PeerId, from: PeerId) => !mayConnect(from)
  }
  const webrtc = options.webrtc ? [(await createWebRtc(options.stun)) as never] : []
  const node = await createLibp2p({
    start: false,
    ...(process.env.DEBUG ? {} : { logger: { forComponent: () => SILENT } }),
    privateKey,
    datastore: new RecentPeers(peerIdFromPrivateKey(privateKey)),
    addresses: { listen, ...(options.announce.length > 0 ? { announce: options.announce } : {}) },
    nodeInfo: { name: 'hp-p2p', version: options.agentVersion, userAgent: options.agentVersion },
    transports: [
      keepingAddresses(repairedWebSockets(dialGate.mayUseProxy)),
      keepingAddresses(repairedTcp(dialGate.mayUseProxy, NO_SOCKET_TIMEOUTS)),
      parts.relays.createTransport,
      ...webrtc
    ],
    peerDiscovery: options.mdns ? [createLocalDiscovery(parts)] : [],
    connectionEncrypters: [repairedNoise()],
    // liveness.ts pings every peer, which also tells yamux the round trip.
    streamMuxers: [repairedYamux({ maxInboundStreams: MAX_STREAMS_OF_PEER, enableKeepAlive: false })],
    connectionGater: gater,
    connectionManager: {
      // admission.ts enforces the real limit once the peer is known. libp2p would refuse validators too.
      maxConnections: limits.maxConnections * 2,
      // half-open.ts keeps to the limit; this bounds connections through relays, which have no socket.
      maxIncomingPendingConnections: limits.maxPendingConnections * RELAYED_PENDING,
      inboundConnectionThreshold: limits.inboundConnectionsPerSecond,
      inboundUpgradeTimeout: limits.upgradeTimeoutMs,
      maxParallelDials: limits.maxParallelDials,
      // Our own deadlines expire first, unless this process is stalled.
      dialTimeout: limits.dialTimeoutMs * 6 + HANDSHAKE_SLACK_MAX_MS,
      addressDialTimeout: limits.dialTimeoutMs * 6 + HANDSHAKE_SLACK_MAX_MS,
      outboundStreamProtocolNegotiationTimeout: STREAM_OPEN_MS,
      inboundStreamProtocolNegotiationTimeout: STREAM_OPEN_MS,
      reconnectRetries: 0,
      resolvers: { dnsaddr: dialGate.guard(dnsaddrResolver) }
    },
    // The monitor aborts a connection whose ping fails, and under load all pings fail. liveness.ts finds dead peers.
    connectionMonitor: { enabled: false },
    services: {
      identify: identify({ runOnConnectionOpen: false }),
      bound: createBoundService,
      ping: createPingService,
      gossip: (components: GossipSubComponents) => new Gossip(parts, components),
      relay: createRelayServer(limits),
      holePunching: createHolePunching(peers)
    }
  })
  limitHandshakes(node)
  gateStreams(parts, node)
  closeLingeringSockets(node)
  node.addEventListener('connection:open', ({ detail: connection }) => {
    // Our hello handshake makes identify unnecessary, except that hole punching on relayed connections waits for it.
    if (isRelayed(connection.remoteAddr.toString())) node.services.identify.identify(connection).catch(() => {})
  })
  return node
}

/** Throws NetworkError 'port-in-use' or 'listen-failed', naming host and port. */
export async function checkPorts({ host, wsPort, tcpPort }: NetworkOptions['listen']): Promise<void> {
  for (const port of [wsPort, tcpPort]) if (port !== null && port !== 0) await checkPort(host, port)
}

async function checkPort(host: string, port: number): Promise<void> {
  const server = createServer()
  try {
    await once(server.listen({ host, port, exclusive: true }), 'listening')
  } catch (error) {
    const code = errorCodeOf(error)
    if (code === 'EADDRINUSE') {
      throw new NetworkError('port-in-use', `port ${port} on ${host} is in use by another process`)
    }
    const words = code === 'EADDRNOTAVAIL' ? 'the address does not belong to this machine' : String(code ?? error)
    throw new NetworkError('listen-failed', `cannot listen on ${host} port ${port}: ${words}`, { cause: error })
  }
  await once(server.close(), 'close')
}
