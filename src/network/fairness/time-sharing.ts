/**
 * Assigns peers to budgets of CPU time, so that they cannot slow down a node that is serving users. Each trusted peer
 * has its own budget for the answers to its requests. All other peers share one, which also covers reading their
 * sockets (outsiders.ts). "Time" in protocols/network.md lists the shares.
 */

import type { Connection } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { PeerTimes } from '../../base/util/rates/peer-rates.ts'
import type { TimeShare } from '../../base/util/rates/time-share.ts'
import { relayOf } from '../addresses/addresses.ts'
import { toPublicKey } from '../addresses/peer-id.ts'
import type { Context } from '../context.ts'
import { socketOf } from '../patches/socket.ts'
import type { Link } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import { Outsiders } from './outsiders.ts'

export interface TimeSharingParts extends Context {
  peers: Peers
}

/** Chooses the budget for each peer and socket. */
export class TimeSharing {
  readonly outsiders: Outsiders
  readonly #parts: TimeSharingParts
  readonly #answers: PeerTimes

  constructor(parts: TimeSharingParts) {
    const { answerShare, answerBurstMs, maxKnownPeers } = parts.limits
    this.#parts = parts
    this.outsiders = new Outsiders(parts)
    this.#answers = new PeerTimes({ most: answerShare }, answerBurstMs, maxKnownPeers)
  }

  /** The budget that answers to the peer are charged to, or null while no user waits. */
  answerTime(peer: PublicKey): TimeShare | null {
    if (!this.#parts.options.node.isBusy?.()) return null
    return this.#parts.members.isTrusted(peer) ? this.#answers.of(peer) : this.outsiders.time
  }

  onOpen(connection: Connection): void {
    const key = toPublicKey(connection.remotePeer)
    this.#classify(connection, key !== null && this.#parts.members.isTrusted(key))
  }

  /** Runs every second, because peers join and leave the UNL. */
  check(): void {
    const links = this.#parts.peers.all().flatMap((peer) => peer.links)
    const isTrusted = ({ publicKey }: Link): boolean => this.#parts.members.isTrusted(publicKey)
    const relays = new Set(links.filter(isTrusted).map(({ connection }) => relayOf(connection.remoteAddr.toString())))
    for (const link of links) {
      // A validator's relayed traffic arrives on the relay's socket.
      this.#classify(link.connection, isTrusted(link) || relays.has(link.connection.remotePeer.toString()))
    }
  }

  #classify(connection: Connection, isTrusted: boolean): void {
    const socket = socketOf(connection)
    if (socket === null) return
    if (isTrusted) this.outsiders.release(socket)
    else this.outsiders.add(socket)
  }
}
