/** The client library's error class. Its code tells an application whether a failed request may still have run. */
import type { Receipt } from '../base/model/index.ts'

/** Why a call has failed. */
export type ClientErrorCode =
  /** No node could be reached. */
  | 'connect_failed'
  /** The node did not answer in time. A request may still run. */
  | 'timeout'
  /** The address does not belong to the users' port (`pubport`) of a node. */
  | 'bad_challenge'
  /** The node rejected this client, and a retry would fail too. */
  | 'refused'
  /** The node has accepted other recoveries than the option `recoveries` names. */
  | 'unaccepted_recovery'
  /** The connection was closed. An unsigned request may still run. */
  | 'closed'
  /** `send` was called without a connection, or the client has ended. */
  | 'not_connected'
  /** Too many bytes wait to be sent. Slow down. */
  | 'too_much_unsent'
  /** `signal` was aborted or `close` was called. */
  | 'aborted'
  /** A key or key file is not usable. */
  | 'bad_key'
  /** The node serves no reads or no signed requests, or this environment lacks WebSocket or WebCrypto. */
  | 'unsupported'
  /** The contract refused the message. The error's `message` is the contract's text. */
  | 'contract_error'
  /** The node refused the request, so it is in no ledger. */
  | 'input_refused'
  /** The request expired, or its execution failed or was discarded. You may send it again. */
  | 'no_effect'
  /** The request ran, but the nodes did not agree on its answer. If you send it again, it runs twice. */
  | 'answer_dropped'
  /** The request ran, but the contract did not answer it. */
  | 'no_answer'
  /**
   * The answer is malformed, belongs to an altered request, or has an invalid receipt. JSON counts as malformed if it
   * has more than 1,000 levels, or 16 MiB outside its strings.
   */
  | 'bad_answer'
  /** The read cannot run just now, or would miss a request of this client. */
  | 'busy'
  /** A subscription has lost events, and has neither `onGap` nor `onState`. */
  | 'gap'
  /** The contract failed in a read. */
  | 'read_failed'
  /** No trusted node is in reach, and the others have not proven their answer. */
  | 'unproven'
  /** Too few validators, or too few nodes of a QuorumClient, gave the same answer. */
  | 'no_agreement'
  /** The node belongs to another network than the option `network` names. */
  | 'wrong_network'
  /** This machine's clock is so far behind that the request expired. It had no effect. */
  | 'wrong_clock'
  /** No node could tell or prove what became of a signed request. It may have run: see `ticket`. */
  | 'unknown_outcome'

export interface ClientErrorDetails {
  url?: string | undefined
  /** WebSocket close code; the node's are listed in protocols/users.md. */
  closeCode?: number | undefined
  closeReason?: string | undefined
  cause?: unknown
  seq?: number | undefined
  receipt?: Receipt | undefined
  retryAfterMs?: number | undefined
  condition?: string | undefined
  /** A ticket may be large, so it is made when it is asked for. */
  makeTicket?: () => string
}

/** Messages end up in logs, so they name an address without the login for its proxy. */
export const withoutLogins = (text: string): string => text.replace(/:\/\/[^\s/?#]*@/g, '://')

/** The error with which calls fail. Test its `code`, because its `message` is meant for people. */
export class HotPocketClientError extends Error {
  override readonly name = 'HotPocketClientError'
  /** Why the call has failed. */
  readonly code: ClientErrorCode
  /** The node that caused the error, if it is known. */
  readonly url: string | undefined
  /** The WebSocket's close code, if the connection was closed. */
  readonly closeCode: number | undefined
  /** The node's reason for closing the connection. */
  readonly closeReason: string | undefined
  /** The number of the ledger that took a signed request, if the node has named it. */
  readonly seq: number | undefined
  /** Proves a `contract_error` or `no_answer`, if a receipt was asked for. */
  readonly receipt: Receipt | undefined
  /** Set if the network was overloaded. After `no_effect`, you may send the request again when this time has passed. */
  readonly retryAfterMs: number | undefined
  /** What the node says is wrong with it, such as `no-quorum`. docs/troubleshooting.md lists the codes. */
  readonly condition: string | undefined
  readonly #makeTicket: (() => string) | undefined

  constructor(code: ClientErrorCode, message: string, details: ClientErrorDetails = {}) {
    const shown = code === 'contract_error' ? message : withoutLogins(message)
    super(shown, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.url = details.url
    this.closeCode = details.closeCode
    this.closeReason = details.closeReason
    this.seq = details.seq
    this.receipt = details.receipt
    this.retryAfterMs = details.retryAfterMs
    this.condition = details.condition
    this.#makeTicket = details.makeTicket
  }

  /** Set if a signed request may have run, or may still run. Give it to `outcome` to learn what became of the request. */
  get ticket(): string | undefined {
    return this.#makeTicket?.()
  }
}

/** These codes are final outcomes. After any other, a signed request is in doubt, and its error gets a ticket. */
const CERTAIN = new Set<ClientErrorCode>([
  'no_effect',
  'wrong_clock',
  'input_refused',
  'contract_error',
  'unsupported',
  'answer_dropped'
])

export const isUncertain = (error: unknown): error is HotPocketClientError =>
  error instanceof HotPocketClientError && !CERTAIN.has(error.code)

/** Makes a copy, because the requests of a batch share their error but not their ticket. */
export function withTicket(error: HotPocketClientError, makeTicket: () => string): HotPocketClientError {
  const { message, cause, url, closeCode, closeReason, seq, condition } = error
  // `not_connected` would say that the request is in no ledger.
  const code = error.code === 'not_connected' ? 'closed' : error.code
  return new HotPocketClientError(code, message, { cause, url, closeCode, closeReason, seq, condition, makeTicket })
}
