import type { PublicKey } from '../model/index.js'

/**
 * - `off`: this node serves no reads.
 * - `busy`: too many reads wait.
 * - `unavailable`: the node lacks the agreed state or stops, or the read was cancelled.
 * - `failed`: the contract failed or passed a limit.
 */
export type ReadErrorCode = 'off' | 'busy' | 'unavailable' | 'failed'

/** Why a read has no answer. The message is for the user, and names no local paths. */
export class ReadError extends Error {
  override readonly name = 'ReadError'
  readonly code: ReadErrorCode

  constructor(code: ReadErrorCode, message: string) {
    super(message)
    this.code = code
  }
}

/** One user may have this many reads waiting or running, over all connections. */
export const READS_PER_USER = 256

/** Read-only runs of the contract on this node alone, for every user protocol. */
export interface Reads {
  readonly isEnabled: boolean
  /**
   * Runs the contract on an agreed state that includes everything which this node has answered so far.
   *
   * @param signal cancels the read, as a rule because the connection has closed
   * @returns the contract's messages, perhaps none. A rejection is always a ReadError.
   */
  read(user: PublicKey, content: Uint8Array, signal: AbortSignal): Promise<Uint8Array[]>
}
