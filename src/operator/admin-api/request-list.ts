/** The types of the list of users' requests, which `hp-p2p requests` and the console show. The page imports this file. */
import type { PublicKey } from '../../base/model/index.ts'

export const REQUESTS_LISTED = { usual: 50, more: 100, most: 5000 }

/** What each outcome means, in words for an operator. */
export const OUTCOME_WORDS = {
  ok: 'The contract has run this request.',
  error: 'The contract has answered with an error.',
  failed: 'The whole execution of this ledger failed or was not agreed, so the request had no effect.',
  retried: 'The whole execution of this ledger failed or was not agreed. A later ledger runs the request again.',
  pending: 'The next ledger, which records the outcome, is not here.',
  unknown: 'The execution took effect, but its answers were not agreed, or are not stored here.'
}
export type RequestOutcome = keyof typeof OUTCOME_WORDS

export interface RequestText {
  /** Of bytes that are no text, only the lines of text at their start. Control characters are not escaped. */
  text: string
  bytes: number
  /** Present if `text` leaves out the end. */
  isCut?: true
  /** The message as its user would have written it, if it came as an upload, a form, BSON, or with escapes. */
  decoded?: RequestText
}

export interface LoggedLine {
  timeMs: number
  stream: 'stdout' | 'stderr'
  text: string
  /** Present if the ledger ran other requests or jobs too, and the line may belong to one of those. */
  isShared?: true
}

/** `index` counts the requests that the ledger ran, from 0. */
export interface RequestPlace {
  ledger: number
  index: number
}

export interface RequestRow extends RequestPlace {
  /** The ledger's agreed time, in ISO 8601. */
  time: string
  user: PublicKey
  /** The user's name, if it is an integration of this node. */
  integration?: string
  /** False if only a node vouches that this user sent it. */
  isSigned: boolean
  call: RequestText
  outcome: RequestOutcome
  /** The answer or the error. Null if there is none. */
  answer: RequestText | null
  /** Present if the user sent several messages without ids, and `answer` is the contract's output for them all. */
  isAnswerShared?: true
  /** What the contract has printed on this node. Only the last lines are listed. */
  logged: LoggedLine[]
  linesNotListed: number
}

export interface RequestFilter {
  /** The first digits of a user's key, in lower case. */
  user?: string | undefined
  /** Only requests with an error, or whose execution failed. */
  failed?: boolean | undefined
  /** Each word is looked for in the time, the user, the call, the answer and the logged lines, whatever the case. */
  text?: string | undefined
  /** The console shows local times, and so searches them. The default is UTC. */
  timeZone?: string | undefined
}

export interface RequestSearch extends RequestFilter {
  /** The newest request to consider. Without `index`, it is the last of that ledger. */
  from?: { ledger: number; index?: number | undefined } | undefined
  /** Only ledgers with a higher number are searched. */
  after?: number | undefined
  count?: number | undefined
}

export interface RequestsFound {
  /** Newest first. One search reads a limited part of the history, so there may be none although `next` is set. */
  requests: RequestRow[]
  /** Where the search goes on, or null after the oldest kept ledger. */
  next: NonNullable<RequestSearch['from']> | null
  /** Present if the search has ended at this ledger only because the node has yet to fetch the older ones. */
  awaitedBefore?: number
}
