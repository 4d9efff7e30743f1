/**
 * Runs a client's read with retries and failover. A read first waits for the client's in-doubt requests, so that it
 * does not miss their effects. reads.ts has the wire protocol of reads on one connection.
 */
import { HotPocketClientError } from './errors.js'
import { isUnavailable, type PendingReads } from './reads.js'
import type { InDoubtBatches } from './signed/in-doubt-batches.js'
import type { CallOptions, Ending } from './waiting.js'

/** The options of `read` and `readRaw`. */
export interface ReadOptions extends CallOptions {
  /** The state must include this ledger too, for example the `seenSeq` of another client. */
  after?: number | undefined
}

/** What a read needs of its client. */
export interface ReadHost {
  /** How many other nodes the client can move to. */
  otherNodes: number
  inDoubt: InDoubtBatches
  /** Waits for a connection. */
  connect(ending: Ending): PendingReads | Promise<PendingReads>
  /** Gives up the node of these reads. Returns false if the client stays there. */
  leave(reads: PendingReads, reason: string): boolean
  isEnded(): boolean
}

export function afterOf({ after = 0 }: ReadOptions): number {
  if (Number.isSafeInteger(after) && after >= 0) return after
  throw new RangeError('after must be the number of a ledger, such as `seenSeq` gives')
}

/** Runs a read, and tries the other nodes if one lacks the state for it. */
export async function readAnywhere(
  host: ReadHost,
  content: Uint8Array,
  after: number,
  ending: Ending
): Promise<Uint8Array> {
  if (!host.inDoubt.isEmpty) await host.inDoubt.settle(ending)
  for (let losses = 0, moves = 0; ; ) {
    const connecting = host.connect(ending)
    // With an open connection the read is sent immediately, before its caller can change its bytes.
    const reads = connecting instanceof Promise ? await connecting : connecting
    try {
      return await reads.read(content, ending, after)
    } catch (error) {
      if (!(error instanceof HotPocketClientError) || host.isEnded()) throw error
      // A read has no effect, so it is retried after a lost connection, but only once, as it may be the cause.
      let isLost = false
      if (error.code === 'closed') {
        isLost = reads.isLeft || losses === 0
        if (!reads.isLeft) losses++
      }
      let isMoved = false
      if (isUnavailable(error) && moves < host.otherNodes) {
        moves++
        isMoved = host.leave(reads, error.message)
      }
      if (!isLost && !isMoved) throw error
    }
  }
}
