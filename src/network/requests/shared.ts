/**
 * What the request client and the request server share: the naming of protocols, and sending a frame while accounting
 * for its bytes and CPU time.
 */

import type { Stream } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { startWorkTimer } from '../../base/util/rates/work-timer.ts'
import type { Context } from '../context.ts'
import type { Endpoint } from '../endpoint.ts'
import type { TimeSharing } from '../fairness/time-sharing.ts'
import { slackOf } from '../peers/delay.ts'
import type { Peers } from '../peers/peers.ts'
import { Deadline } from '../wire/deadline.ts'
import { writeFrame } from '../wire/frames.ts'

/** libp2p's limit for each protocol and connection. Our own limit is lower, and answers with a reason. */
export const MAX_STREAMS = 256
/** The longest error message sent to a peer, in characters. */
export const MAX_WORDS = 300

export interface RequestParts extends Context {
  endpoint: Endpoint
  peers: Peers
  time: TimeSharing
}

export function protocolId({ options }: Context, name: string, version: number): string {
  if (!/^[a-z][a-z0-9-]{0,31}$/.test(name)) throw new Error(`${name} cannot be the name of a protocol`)
  return `/hp/${options.networkId}/${name}/${version}`
}

export async function sendFrame(
  parts: RequestParts,
  stream: Stream,
  peer: PublicKey,
  kind: number,
  body: Uint8Array,
  signal: AbortSignal
): Promise<void> {
  using deadline = new Deadline(parts.limits.stallTimeoutMs, signal).allowing(() => slackOf(parts.peers.get(peer)))
  const workMs = startWorkTimer()
  const writing = writeFrame(stream, kind, body, deadline)
  // The synchronous part of the write covers encryption and the system call.
  parts.time.answerTime(peer)?.spend(workMs())
  await writing
  parts.peers.count(peer, 'out', body.byteLength)
}
