/**
 * Builds this node's description of itself from the other components: its hello and status messages for peers, its
 * dialable addresses, and the reachability report for the operator.
 */

import { randomBytes } from 'node:crypto'
import { isRelayed, withPeerId } from './addresses/addresses.ts'
import { toPeerId } from './addresses/peer-id.ts'
import type { Context } from './context.ts'
import type { Liveness } from './dialing/liveness.ts'
import type { Endpoint } from './endpoint.ts'
import type { NatStatus } from './reach/nat-status.ts'
import type { PortMapper } from './reach/port-mapping.ts'
import type { Reachability } from './reach/reachability.ts'
import type { RelayReport } from './reach/relay-report.ts'
import type { Relays } from './reach/relays.ts'
import type { HelloInfo, PeerStatus, ReachabilityInfo } from './types.ts'

const MAX_OWN_ADDRESSES = 16
/**
 * Peers pass on only the first eight addresses, and a machine with IPv6 or containers may have more than that by itself. Behind
 * a NAT none of them works, so mapped ports and relays follow after this many.
 */
const LEADING_ADDRESSES = 4

export interface SelfInfoParts extends Context {
  endpoint: Endpoint
  nat: NatStatus
  relays: Relays
  portMapper: PortMapper
  reachability: Reachability
  liveness: Liveness
  relayReport: RelayReport
}

/** What this node reports about itself. */
export class SelfInfo {
  readonly #parts: SelfInfoParts
  /** A random id for this run of the node. Peers use it to detect restarts, and two nodes with one key. */
  readonly #instance = randomBytes(16).toString('hex')
  readonly #suffix: string

  constructor(parts: SelfInfoParts) {
    this.#parts = parts
    this.#suffix = withPeerId('', parts.self).toString()
  }

  /** The full multiaddrs at which other nodes can dial this node. */
  addresses(): string[] {
    const { options, endpoint, portMapper, relays } = this.#parts
    const relayed = relays.addresses([...endpoint.listening(), ...portMapper.addresses()])
    const webrtc = options.webrtc ? relayed.slice(0, 2).map((transport) => `${transport}/webrtc`) : []
    const all = endpoint.listening().toSpliced(LEADING_ADDRESSES, 0, ...portMapper.addresses(), ...relayed, ...webrtc)
    const full = all.map((address) => (address.endsWith(this.#suffix) ? address : address + this.#suffix))
    return [...new Set(full)].slice(0, MAX_OWN_ADDRESSES)
  }

  /**
   * @param alone true if this node has no other working connection to the peer
   * @param remote the peer's address as this node sees it
   */
  hello(alone: boolean, remote: string): Omit<HelloInfo, 'protocolVersion'> {
    const { self, options, nat } = this.#parts
    return {
      ...options.node.describe(),
      agent: options.agentVersion,
      networkId: options.networkId,
      publicKey: self,
      addresses: this.addresses(),
      timeMs: Date.now(),
      instance: this.#instance,
      alone,
      relay: nat.offersRelay,
      observed: isRelayed(remote) ? '' : remote
    }
  }

  status(): PeerStatus {
    const { options, nat, liveness, relayReport } = this.#parts
    const { seq, lcl, role, nonVotingReasons, fullHistory, lacksWorld } = options.node.describe()
    return {
      seq,
      lcl,
      role,
      agent: options.agentVersion,
      addresses: this.addresses(),
      relay: nat.offersRelay,
      unreached: liveness.unreached,
      ...(relayReport.current && { relays: relayReport.current }),
      ...(nonVotingReasons && { nonVotingReasons }),
      fullHistory,
      ...(lacksWorld && { lacksWorld })
    }
  }

  reachability(): ReachabilityInfo {
    const { nat, reachability, relays, portMapper } = this.#parts
    return {
      state: nat.state,
      source: nat.source,
      observed: reachability.observed(),
      natKind: reachability.natKind(),
      addresses: this.addresses(),
      confirmed: reachability.confirmed().map((address) => address + this.#suffix),
      dialledAt: reachability.dialledAt(),
      relays: relays.held().map(({ publicKey, since, addresses }) => ({
        publicKey,
        peerId: toPeerId(publicKey).toString(),
        since,
        addresses: addresses.map((address) => address + this.#suffix)
      })),
      offersRelay: nat.offersRelay,
      portMappings: portMapper.mappings,
      portMappingError: portMapper.error
    }
  }
}
