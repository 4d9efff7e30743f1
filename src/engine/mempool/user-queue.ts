/** The queue of one user's inputs within `PendingInputs`, whose opening comment defines the terms. */

import type { UserProof } from '../../base/model/index.ts'
import { rulesOf } from '../../base/model/inputs/index.ts'
import type { PendingInput } from './types.ts'

export interface Session {
  sessionId: string
  proof: UserProof
}

export interface Entry {
  input: PendingInput
  /** The connection that the input came on. A batch of requests needs none. */
  session: Session | null
  queue: UserQueue
  isHeld: boolean
  /** It was in a proposal or a batch, so other nodes may have it. */
  wasSelected?: true
}

export interface UserQueue {
  /** In order of arrival. */
  entries: Set<Entry>
  bytes: number
  /** The number of held entries. */
  held: number
  /** Set when the user sends without waiting for an answer. It lasts until the queue is empty. */
  isPipelined: boolean
  /** The queue began with a signed input. The throttle spares it, because such inputs expire within a few ledgers. */
  expires: boolean
}

/** Null for a queue that holds only batches of requests. */
export function oldestSessionOf(queue: UserQueue): Session | null {
  for (const { session } of queue.entries) if (session !== null) return session
  return null
}

/**
 * Yields the inputs that may share a proposal, which carries only one session's proof for the user: those of the oldest
 * session, and all signed inputs, whose ids do not depend on a session.
 */
export function* inputsOfOldestSession(queue: UserQueue): Generator<PendingInput, undefined> {
  const sessionId = oldestSessionOf(queue)?.sessionId
  for (const { session, input } of queue.entries) {
    if (!rulesOf(input).isBoundToSession || session?.sessionId === sessionId) yield input
  }
}
