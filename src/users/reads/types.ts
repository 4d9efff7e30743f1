/**
 * The interface through which the user protocols run reads. A read is a query that runs the contract on this node
 * alone, without consensus and without changing the state. `src/users/reads/service` implements it.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { CodedError } from '../../base/util/coded-error.ts'

/**
 * - `off`: this node serves no reads.
 * - `busy`: too many reads wait.
 * - `unavailable`: the node is cut off, lacks the agreed state or stops, or the read was cancelled.
 * - `failed`: the contract failed or passed a limit.
 */
export type ReadErrorCode = 'off' | 'busy' | 'unavailable' | 'failed'

/** Why a read has no answer. The message is for the user, and names no local paths. */
export class ReadError extends CodedError<ReadErrorCode> {
  override readonly name = 'ReadError'
}

/** The mark on the data of a node that is cut off from its network. */
export interface CutOff {
  /** The node's last ledger. The mark on a read's answer names the ledger of the state that was read instead. */
  seq: number
  /** How old the node's last ledger is, and thus how old the data may be. */
  ageMs: number
  reason: string
}

/** One user may have this many reads waiting or running, over all connections. */
export const READS_PER_USER = 256

/** Read-only runs of the contract on this node alone, for every user protocol. */
export interface Reads {
  readonly isEnabled: boolean
  /** Set while answers may be out of date. */
  readonly cutOff?: CutOff | null
  /** Names the address of a user who is about to read, by which the node shares its time. */
  arrived?(user: PublicKey, address: string): void
  /** All that this node has told its users comes from this ledger or earlier ones. */
  readonly toldSeq: number
  /**
   * Runs the contract on an agreed state that includes everything which this node has answered so far. The user passes
   * on the newest ledger that it has seen, so that no node answers from an older state. Rejects only with a ReadError.
   *
   * @param signal cancels the read, as a rule because the connection has closed
   */
  readWithSeq(user: PublicKey, content: Uint8Array, signal: AbortSignal, options?: ReadOptions): Promise<ReadAnswer>
}

export interface ReadAnswer {
  /** The contract's messages, perhaps none. */
  outputs: Uint8Array[]
  /** The last ledger whose execution the state includes. */
  seq: number
}

export interface ReadOptions {
  /** The read waits until the state includes this ledger, and is `unavailable` if that takes too long. */
  after?: number | undefined
  /** The user whose quota the read is charged to, if not the reader. */
  payer?: PublicKey
  /** Without it, a node that is cut off refuses the read. */
  acceptsStale?: boolean | undefined
}
