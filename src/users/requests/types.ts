/**
 * The interface through which the WebSocket and HTTP transports submit batches of signed requests, and the four
 * outcomes that a batch can have. `src/users/requests/service` implements it.
 */

import type { BatchOffer, BatchProof, RequestAnswer } from '../../base/model/index.ts'
import type { NoEffectProof } from '../../base/model/no-effect-proof.ts'
import type { Signal } from '../../base/util/light-signal.ts'

/** A batch of signed requests, as a transport has received it. */
export interface Submission extends BatchOffer {
  wantsReceipts: boolean
  /** Asks for validators' signatures that prove the outcome `not_executed`. */
  wantsNoEffectProof?: boolean
  /** Ends the wait, with the outcome `unknown`. The batch may still run. */
  signal: Signal
}

export interface Answered {
  status: 'answered'
  /** The ledger that ran the batch. */
  seq: number
  /** One for each request; null if the contract gave no answer. Payloads share memory with others, and must not be changed. */
  answers: (RequestAnswer | null)[]
  /** The requests from this index on were not run, for lack of time. Their errors are not the program's own. */
  notRunFrom?: number
  /** Only if receipts were wanted. */
  proof?: BatchProof
  /** Why there is no `proof` although receipts were wanted. The batch has run all the same. */
  noProof?: string
}

/** This is certain, and holds for the whole network: the batch had no effect, and never will. */
export interface NotExecuted {
  status: 'not_executed'
  code: 'expired' | 'void' | 'failed'
  reason: string
  seq?: number
  /** The no-effect proof, if it was requested and enough validators have signed it. */
  verdict?: NoEffectProof
}

/** This node did not take the batch. That says nothing of other nodes. */
export interface Refused {
  status: 'refused'
  code: string
  reason: string
  /** Set if the reason is an overload. */
  retryAfterMs?: number
  /** For `key_reused`: the nonce of the batch that has run in this one's place, in hex. */
  nonceThatRan?: string | undefined
}

/** This node cannot tell what became of the batch, or lacks its answers. Another node may know. */
export interface Unknown {
  status: 'unknown'
  code: 'cancelled' | 'stopping' | 'busy' | 'dropped' | 'forgotten' | 'answers_missing' | 'answers_dropped'
  reason: string
  /** The ledger that took the batch, if that is known. */
  seq?: number
}

export type Outcome = Answered | NotExecuted | Refused | Unknown

/** The node's one service for signed requests, whichever transport they come through. */
export interface Requests {
  /** A batch runs at most once, however often it is submitted. One that has run gives its recorded answers. It never rejects. */
  submit(submission: Submission): Promise<Outcome>
}
