/** What the users of a network have seen. The workload writes it, and the model needs nothing else. */
import type { Command } from './register.ts'

export interface Outcome {
  /**
   * - `answered`: `text` is the contract's answer.
   * - `refused`: `text` is the contract's refusal, or the library's words for a handler that has failed.
   * - `no effect`: the request has had no effect, and never will.
   * - `not taken`: this call has had no effect. Another call with the same request may have one.
   * - `unknown`: the request may have run, or may run later. A read has brought no answer.
   */
  kind: 'answered' | 'refused' | 'no effect' | 'not taken' | 'unknown'
  /** For the last three kinds, the error's code. */
  text: string
}

/** One call of a client. The calls that repeat a request have the same command. */
export interface Call {
  user: string
  isRead: boolean
  command: Command
  /** Both times are from one monotonic clock. */
  startMs: number
  endMs: number
  outcome: Outcome
  /** A read must include all that earlier calls of its session have seen. */
  session?: string | undefined
  /** The process of the node that was asked, if it is known. A read must include each request that it has answered. */
  node?: string | undefined
  /** Names the calls that one client has made at once, and has ended without a change of its connection. */
  volley?: string | undefined
}

/** What one node holds after all calls have ended and the network has healed. */
export interface FinalState {
  node: string
  /** A look at all cells. */
  command: Command
  answer: string
  log: string[]
}

export interface History {
  calls: Call[]
  finals: FinalState[]
  /** The ids of the writes that took effect, as the contract lists them at the very end. It is only a claim. */
  order: string[]
  /** The register's log of events, if it has one. */
  events?: string[]
}
