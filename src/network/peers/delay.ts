/**
 * Adapts timeouts to the link to a peer. A ping waits in the same queues as all other bytes, so its round trip covers
 * both the distance and a transfer that fills the link in either direction. On a quick link the timeouts stay as they
 * are. A peer can delay its pongs on purpose, so what it gains by that is capped.
 */

import { activeNow } from '../../base/util/active-clock.ts'
import type { Peer } from './link.ts'

/** An exchange takes up to two round trips, and TCP needs as long again to repair a loss. */
const ROUND_TRIPS = 4
/** The windows of four streams take this long on the slowest link. */
const SLACK_MAX_MS = 180_000
/** A queue delays answers but leaves no gap between bytes, so silence is excused for much less time. */
const EXCUSED_SILENCE_MAX_MS = 20_000

/** The time that a timeout on this peer gets on top. It grows while the peer is heard but its pong is not. */
export function slackOf(peer: Peer | undefined): number {
  if (peer === undefined) return 0
  return Math.min(ROUND_TRIPS * Math.max(roundTripOf(peer), queueingOf(peer)), SLACK_MAX_MS)
}

/** How long the peer has been silent, beyond what its link explains. */
export function silenceOf(peer: Peer, nowMs = activeNow()): number {
  return nowMs - peer.lastHeardMs - Math.min(ROUND_TRIPS * roundTripOf(peer), EXCUSED_SILENCE_MAX_MS)
}

/** How long other bytes have kept arriving ahead of the awaited pong. */
export function queueingOf({ lastHeardMs, pingedMs = lastHeardMs }: Peer): number {
  return lastHeardMs - pingedMs
}

/** Until the first pong, the two round trips of hello give an estimate. */
function roundTripOf({ latencyMs, primary }: Peer): number {
  return latencyMs ?? (primary.verifiedMs === null ? 0 : (primary.verifiedMs - primary.openedMs) / 2)
}
