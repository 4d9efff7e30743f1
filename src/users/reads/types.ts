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
/** A connection is told to use only a part of its user's reads, since the user may have more connections. */
export const READS_PER_CONNECTION = READS_PER_USER / 4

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
  /** With the option `download`, this finds a complete upload in the state that was read. */
  findUpload?: (id: string, size: number) => Upload | null
}

export interface Upload {
  /** Lends a verified range of at most 1 MiB to `use`, and returns its result. Null if the bytes are deleted or damaged. */
  lend(start: number, end: number, use: (bytes: Uint8Array) => Promise<boolean>): Promise<boolean | null>
}

export interface ReadOptions {
  /** The id under which a library sends a file, if that is its answer. See download.ts. */
  download?: string | undefined
  /** The read waits until the state includes this ledger, and is `unavailable` if that takes too long. */
  after?: number | undefined
  /** The user whose quota the read is charged to, if not the reader. */
  payer?: PublicKey
  /** Without it, a node that is cut off refuses the read. */
  acceptsStale?: boolean | undefined
}
