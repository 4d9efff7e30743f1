/**
 * A watchdog for gossip streams. A connection can be alive while its gossip is not, which would silently cut a
 * validator off from consensus. If a peer is "mute", meaning not subscribed to any topic, its streams are reopened, and
 * if that fails it is disconnected. This file also closes a relayed connection once a direct one has taken over.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { PublicKey } from '../../base/model/index.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { backoffAfter } from '../../base/util/pause.ts'
import type { Context } from '../context.ts'
import { slackOf } from '../peers/delay.ts'
import type { Link, Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import type { Gossip } from './gossip.ts'
import { TOPICS } from './gossip-message.ts'

/** Mute streams are reopened each time this fraction of `noGossipTimeoutMs` passes. */
const REOPEN_AFTER = 1 / 3
const MAX_DOUBLINGS = 3
/** After a connection has carried gossip for this long, earlier failures are forgotten. */
const STABLE_MS = 120_000
/** How long a relayed connection may drain after a direct connection has replaced it. */
const RETIRE_LIMIT_MS = 60_000
const RETIRE_CHECK_MS = 200
/** The old connection must be idle for this many checks in a row. */
const QUIET_CHECKS = 3

interface Mute {
  link: Link
  sinceMs: number
  reopened: number
}

export interface GossipMonitorParts extends Context {
  peers: Peers
  gossip: Gossip
}

/** Keeps gossip flowing on each peer's primary connection. */
export class GossipMonitor {
  readonly #parts: GossipMonitorParts
  /** Connected peers that are not subscribed to gossip. */
  readonly #mute = new Map<PublicKey, Mute>()
  /** How often each peer was disconnected for being mute. */
  readonly #muteCuts: BoundedMap<PublicKey, number>

  constructor(parts: GossipMonitorParts) {
    this.#parts = parts
    this.#muteCuts = new BoundedMap(parts.limits.maxKnownPeers)
    parts.peers.events.on('upgrade', ({ peer, relayed }) => {
      parts.gossip.followPrimary(peer.publicKey)
      parts.tasks.run(this.#retire(peer, relayed))
    })
  }

  /** Runs every second. */
  check(): void {
    const { peers, gossip } = this.#parts
    const nowMs = activeNow()
    gossip.cutSlowest()
    this.#parts.tasks.run(gossip.followClock())
    const subscribed = new Set(TOPICS.flatMap((topic) => gossip.subscribers(topic)))
    for (const peer of peers.all()) {
      const { publicKey } = peer
      gossip.followPrimary(publicKey)
      if (!this.#isMuteTooLong(peer, subscribed.has(publicKey), nowMs)) continue
      this.#muteCuts.set(publicKey, (this.#muteCuts.get(publicKey) ?? 0) + 1)
      peers.disconnect(publicKey, 'no-gossip', 'the connection carries no gossip')
    }
    for (const key of this.#mute.keys()) if (peers.get(key) === undefined) this.#mute.delete(key)
  }

  /** Reopens a mute peer's gossip streams from time to time. Returns true once that has failed for too long. */
  #isMuteTooLong(peer: Peer, isSubscribed: boolean, nowMs: number): boolean {
    const { publicKey, primary } = peer
    if (isSubscribed) {
      this.#mute.delete(publicKey)
      if (nowMs - (primary.verifiedMs ?? nowMs) > STABLE_MS) this.#muteCuts.delete(publicKey)
      return false
    }
    let mute = this.#mute.get(publicKey)
    if (mute === undefined || mute.link !== primary) {
      mute = { link: primary, sinceMs: Math.max(primary.verifiedMs ?? 0, peer.ready ? nowMs : 0), reopened: 0 }
      this.#mute.set(publicKey, mute)
    }
    const { noGossipTimeoutMs } = this.#parts.limits
    const doublings = Math.min(this.#muteCuts.get(publicKey) ?? 0, MAX_DOUBLINGS)
    const muteMs = nowMs - mute.sinceMs - slackOf(peer)
    if (muteMs > backoffAfter(doublings, { firstMs: noGossipTimeoutMs })) return true
    if (muteMs > noGossipTimeoutMs * REOPEN_AFTER * (mute.reopened + 1)) {
      mute.reopened++
      this.#parts.log.debug({ peer: publicKey }, 'the connection carries no gossip; reopening its streams')
      this.#parts.gossip.reopen(publicKey)
    }
    return false
  }

  /**
   * Closes a relayed connection once gossip has moved to the direct one and all old streams have ended.
   * The node with the lower key closes it. The other node does so only after a longer timeout.
   */
  async #retire(peer: Peer, old: Link): Promise<void> {
    const leads = this.#parts.self < peer.publicKey
    const endMs = performance.now() + (leads ? RETIRE_LIMIT_MS : RETIRE_LIMIT_MS * 2)
    let quiet = 0
    while (peer.links.includes(old) && peer.primary !== old) {
      await sleep(RETIRE_CHECK_MS, undefined, { signal: this.#parts.tasks.signal })
      const isMoved = this.#parts.gossip.isOn(peer.publicKey, peer.primary.connection)
      quiet = leads && isMoved && old.connection.streams.length === 0 ? quiet + 1 : 0
      if (quiet < QUIET_CHECKS && performance.now() < endMs) continue
      await old.connection.close().catch(() => old.connection.abort(new Error('replaced by a direct connection')))
      return
    }
  }
}
