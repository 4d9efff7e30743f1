/**
 * Lets an uninvited `join` wait until a validator admits its key to a closed network. The node repeats its attempt, and
 * knocks after each refusal. It only dials out, so it may be behind NAT, and the other node keeps nothing for it.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { pause } from '../../base/util/pause.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { NetworkError } from '../../network/index.ts'
import { NotAdmitted } from '../../network/protocols/invitation.ts'

const KNOCK_MS = 3000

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

/**
 * Repeats `attempt` while it fails with `NotAdmitted`. A wrong address fails at once, but a peer that has answered before
 * may be restarting, and is waited for.
 *
 * @param keep stores the key, before anybody is told of it
 */
export async function waitForAdmission<T>(
  attempt: (wasRefused: boolean) => Promise<T>,
  { key, keep, signal }: { key: PublicKey; keep(): Promise<void>; signal: AbortSignal },
  waiting: Waiting
): Promise<T> {
  const endMs = performance.now() + waiting.forMs
  for (let last: 'refused' | 'unreachable' | null = null; ;) {
    try {
      return await attempt(last !== null)
    } catch (error) {
      signal.throwIfAborted()
      if (error instanceof NotAdmitted) {
        if (last === null) {
          await keep()
          waiting.onRefused(key, error.isListed)
        }
        last = 'refused'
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
