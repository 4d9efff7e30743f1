/**
 * Repeats the attempts of `join`. An uninvited node waits until a validator admits its key to a closed network, and knocks
 * after each refusal. It only dials out, so it may be behind NAT, and the other node keeps nothing for it. Any node waits
 * for a peer that has answered, and then restarts.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { pause } from '../../base/util/pause.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { NetworkError } from '../../network/index.ts'
import { NotAdmitted } from '../../network/protocols/invitation.ts'

const KNOCK_MS = 3000
/** A link that breaks in every attempt is no restart, and waiting does not help. */
const LOSSES_MAX = 5

export interface Waiting {
  /** What the node calls itself in its knock. */
  name: string
  /** How long to wait. It may be infinite. */
  forMs: number
  /** Is called after the first refusal. `isListed` is false if the peer has not taken the knock. */
  onRefused(key: PublicKey, isListed: boolean): void
  /** Is called when the peer stops answering. The node keeps trying. */
  onUnreachable(words: string): void
}

/** The peer had accepted this node, and the connection has ended. */
export class PeerLost extends NetworkError {
  constructor(address: string, cause: unknown) {
    super('unreachable', `the connection to ${address} was lost`, { cause })
  }
}

interface Joiner {
  key: PublicKey
  /** Stores the key, before anybody is told of it. Null for an invited node, whose refusal is final. */
  keep: (() => Promise<void>) | null
  signal: AbortSignal
}

/**
 * Repeats `attempt` while it fails with `NotAdmitted` or `PeerLost`. A wrong address fails at once, but a peer that has
 * answered before may be restarting, and is waited for.
 */
export async function waitForAdmission<T>(
  attempt: (isRepeated: boolean) => Promise<T>,
  { key, keep, signal }: Joiner,
  waiting: Waiting
): Promise<T> {
  const endMs = performance.now() + waiting.forMs
  let wasRefused = false
  let losses = 0
  for (let last: 'refused' | 'unreachable' | null = null; ;) {
    try {
      return await attempt(last !== null)
    } catch (error) {
      signal.throwIfAborted()
      if (error instanceof NotAdmitted && keep !== null) {
        if (!wasRefused) {
          await keep()
          waiting.onRefused(key, error.isListed)
        }
        wasRefused = true
        last = 'refused'
      } else if (error instanceof PeerLost) {
        if (++losses > LOSSES_MAX) throw error
        waiting.onUnreachable(error.message)
        last = 'unreachable'
      } else if (last !== null && error instanceof NetworkError && errorCodeOf(error) === 'unreachable') {
        if (last === 'refused') waiting.onUnreachable(error.message)
        last = 'unreachable'
      } else throw error
      if (performance.now() >= endMs) throw error
    }
    await pause(Math.min(KNOCK_MS, endMs - performance.now()), signal)
    signal.throwIfAborted()
  }
}
