/**
 * Configures and patches both sides of libp2p's circuit relay v2, by which a node behind a NAT is reached through a
 * public node at which it holds a reservation. ../reach/relays.ts decides which relays to use.
 */

import {
  type CircuitRelayTransportComponents,
  circuitRelayServer,
  circuitRelayTransport
} from '@libp2p/circuit-relay-v2'
import type { Libp2pEvents, PeerId, Transport, TypedEventTarget } from '@libp2p/interface'
import { internalsOf } from '../../base/util/internals.ts'
import type { NetworkLimits } from '../limits.ts'
import { interceptStreams, withOverrides } from '../wire/registrar.ts'
import { addBackpressure } from './relay-backpressure.ts'

/** A week; with two hours, the timer that renews a reservation fails after the second time. */
const RESERVATION_TTL_MS = 7 * 24 * 3600 * 1000
/** Connections through one relay that one node may have. */
const MAX_RELAYED = 256

const LIBRARY = '@libp2p/circuit-relay-v2'
const STORE_NAMES = ['get', 'reserve', 'removeReservation'] as const

/** The members of the relay server that this repair uses. */
interface RelayServer {
  reservationStore: {
    get(peer: PeerId): { signal: { clear(): void } } | undefined
    reserve(peer: PeerId, ...more: unknown[]): unknown
    removeReservation(peer: PeerId): void
  }
}

type ServerComponents = Parameters<ReturnType<typeof circuitRelayServer>>[0] & {
  events: TypedEventTarget<Libp2pEvents>
}

/** The service for libp2p; `denyInboundRelayReservation` of the connection gater says whether it is on. */
export function createRelayServer(
  limits: NetworkLimits
): (components: ServerComponents) => ReturnType<ReturnType<typeof circuitRelayServer>> {
  const create = circuitRelayServer({
    maxInboundHopStreams: MAX_RELAYED,
    maxOutboundHopStreams: MAX_RELAYED,
    maxOutboundStopStreams: MAX_RELAYED,
    reservations: {
      applyDefaultLimit: false,
      maxReservations: limits.maxRelayed,
      reservationTtl: RESERVATION_TTL_MS
    }
  })
  return (components) => releaseReservations(addBackpressure(create(components)), components.events)
}

/**
 * Fault: a reservation outlives its peer's connections, so a peer with many keys can take them all.
 * Upstream: https://github.com/libp2p/js-libp2p/issues/2833
 * Repair: a reservation ends with its peer's last connection.
 *
 * Fault: the timer of a renewal cannot be stopped, so it ends a reservation that was renewed again.
 * Repair: a renewal makes a new reservation.
 *
 * Test: stock-relay.test.ts, relays.test.ts.
 */
export function releaseReservations<T extends object>(relay: T, events: TypedEventTarget<Libp2pEvents>): T {
  const { reservationStore } = internalsOf<RelayServer>(LIBRARY, relay, ['reservationStore'])
  const store = internalsOf<RelayServer['reservationStore']>(LIBRARY, reservationStore, STORE_NAMES)
  const free = (peer: PeerId): void => {
    store.get(peer)?.signal.clear()
    store.removeReservation(peer)
  }
  events.addEventListener('peer:disconnect', ({ detail }) => free(detail))
  const reserve = store.reserve.bind(store)
  store.reserve = (peer, ...more) => {
    free(peer)
    return reserve(peer, ...more)
  }
  return relay
}

/** The members of the @libp2p/circuit-relay-v2 client that this repair uses. */
export interface ReservationStore {
  addRelay(peer: PeerId, type: 'configured'): Promise<unknown>
  hasReservation(peer: PeerId): boolean
  relayFilter: { add(item: Uint8Array): unknown; has(item: Uint8Array): boolean }
}

/**
 * The transport that dials through relays, and its reservations at them.
 *
 * Fault: libp2p shuns a relay after one failed attempt, and accepts relayed connections from any peer.
 * Repair: its filter is off, and a relay needs a reservation of ours to bring a connection.
 *
 * Fault: libp2p tags a relay to be redialled when it is lost, at its old addresses, and our own dials wait for that one.
 * Repair: the transport's tags are not stored.
 *
 * Test: relay-client.test.ts, common-relays.test.ts.
 */
export function createRelayClient(
  components: CircuitRelayTransportComponents,
  limits: NetworkLimits
): { transport: Transport; store: ReservationStore } {
  const peerStore = withOverrides(components.peerStore, {
    merge: (peer, { tags: _, ...data }, options) => components.peerStore.merge(peer, data, options)
  })
  const guarded = interceptStreams(withOverrides(components, { peerStore }), (handler, stream, connection) => {
    if (!store.hasReservation(connection.remotePeer)) throw new Error('no place was asked for')
    return handler(stream, connection)
  })
  const transport = circuitRelayTransport({
    maxInboundStopStreams: MAX_RELAYED,
    maxOutboundStopStreams: MAX_RELAYED,
    reservationCompletionTimeout: limits.helloTimeoutMs
  })(guarded)
  const { reservationStore } = internalsOf<{ reservationStore: object }>(LIBRARY, transport, ['reservationStore'])
  const store: ReservationStore = internalsOf(LIBRARY, reservationStore, ['addRelay', 'hasReservation', 'relayFilter'])
  store.relayFilter = { add: () => false, has: () => false }
  return { transport, store }
}
