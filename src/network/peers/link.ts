/**
 * The records of the peer table in peers.ts. A `Link` is one libp2p connection with the state of its hello handshake. A
 * `Peer` is a node that has passed hello on at least one link.
 */

import type { Connection } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { isRelayed } from '../addresses/addresses.ts'
import type { HelloInfo, PeerStatus } from '../types.ts'

export interface Peer {
  publicKey: PublicKey
  hello: HelloInfo
  status: PeerStatus
  /** The link that gossip and requests use. */
  primary: Link
  links: Link[]
  connectedSinceMs: number
  latencyMs: number | null
  /** The peer's clock minus ours, from its hello or its last status; half a round trip is still to be added. */
  clockOffsetMs: number
  /** A time of `activeNow`. */
  lastHeardMs: number
  /** Since when a pong is awaited, as a time of `activeNow`. */
  pingedMs?: number | undefined
  /** True once the peer has subscribed to both gossip topics. */
  ready: boolean
}

export class Link {
  readonly connection: Connection
  readonly publicKey: PublicKey
  /** Every byte goes through a relay. */
  readonly relayed: boolean
  /** Both times are of `activeNow`. */
  readonly openedMs = activeNow()
  verifiedMs: number | null = null
  /** The shortest round trip of a ping. */
  minLatencyMs?: number
  helloStarted = false
  /** The connection is being closed, and nothing more is accepted from it. */
  isLeaving = false
  /** Counts the streams that the peer opened before hello was complete. */
  earlyStreams = 0
  clockOffsetMs = 0
  readonly #admission = Promise.withResolvers<PublicKey | null>()
  readonly settle = this.#admission.resolve
  /** Resolves with the peer's key once hello has succeeded, or with null if the link closes first. */
  readonly admitted = this.#admission.promise
  /** True if this node's hello on the link reported no other working connection. */
  saidAlone = false
  /** The status that this node sent in its hello on the link, until a status request replaces it. */
  greeting: PeerStatus | null = null
  /** The field `observed` of the peer's hello on this link. */
  observed = ''
  /** Cancels the hello timeout. */
  cancelTimer = (): void => {}

  constructor(connection: Connection, publicKey: PublicKey) {
    this.connection = connection
    this.publicKey = publicKey
    this.relayed = isRelayed(connection.remoteAddr.toString())
  }
}

export function statusOf(hello: HelloInfo): PeerStatus {
  const { seq, lcl, role, agent, addresses, relay, nonVotingReasons, fullHistory } = hello
  return {
    seq,
    lcl,
    role,
    agent,
    addresses,
    relay,
    unreached: [],
    ...(nonVotingReasons && { nonVotingReasons }),
    fullHistory
  }
}
