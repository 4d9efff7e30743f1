/** The waiting inputs of one user. */
import type { UserProof } from '../model/index.js'
import type { PendingInput } from './types.js'

export interface Entry {
  input: PendingInput
  sessionId: string
  proof: UserProof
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

/** A queue is never empty, because it is deleted with its last input. */
export function oldestOf(queue: UserQueue): Entry {
  return queue.entries.values().next().value as Entry
}

/** Signed inputs of any session come along, because their ids do not depend on the proof. */
export function* inputsOfOldestSession(queue: UserQueue): Generator<PendingInput, undefined> {
  const { sessionId } = oldestOf(queue)
  for (const entry of queue.entries.values()) if (entry.sessionId === sessionId || entry.input.signed) yield entry.input
}
