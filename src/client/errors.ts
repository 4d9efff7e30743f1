import type { Receipt } from '../model/index.js'

export type ClientErrorCode =
  /** No URL could be reached. */
  | 'connect_failed'
  /** The node did not send its challenge, or an answer, in time. */
  | 'timeout'
  /** The other side does not speak this protocol. */
  | 'bad_challenge'
  /** The node rejected this client, and a retry would fail too. */
  | 'refused'
  /** The node and the option `recoveries` name different recoveries. */
  | 'unaccepted_recovery'
  /** The node or the network closed the connection. */
  | 'closed'
  /** `send` without a connection. */
  | 'not_connected'
  /** `send` while too much waits to be sent. */
  | 'too_much_unsent'
  /** `signal` was aborted or `close` was called. */
  | 'aborted'
  /** A key or key file is not usable. */
  | 'bad_key'
  /** This environment lacks something: a WebSocket, WebCrypto. Or the node serves no reads, or no signed requests. */
  | 'unsupported'
  /** The contract answered with an error, whose text is the message. */
  | 'contract_error'
  /** The node did not take the request, which is in no ledger. */
  | 'input_refused'
  /** The request's ledger failed or was void, or no ledger took it in its life. The request may be sent again. */
  | 'no_effect'
  /** The request was executed, but the nodes did not agree on the outputs of its ledger. Sending it again repeats it. */
  | 'answer_dropped'
  /** The contract ran, but wrote no answer that names the request. */
  | 'no_answer'
  /** The answer is malformed, or belongs to an altered request, or its receipt is false. */
  | 'bad_answer'
  /** The node cannot run a read just now. */
  | 'busy'
  /** A subscription has lost events, and has no callback for that. */
  | 'gap'
  /** The contract failed in a read. */
  | 'read_failed'
  /** Too few nodes gave a QuorumClient the same answer. */
  | 'no_agreement'
  /** The node belongs to another network than the option `network` names. */
  | 'wrong_network'
  /** This machine's clock is so far behind that the request expired. It had no effect. */
  | 'wrong_clock'
  /** No node could tell, or prove, what became of a signed request. It may have been executed. */
  | 'unknown_outcome'

export interface ClientErrorDetails {
  url?: string
  /** WebSocket close code; the node's are listed in protocols/users.md. */
  closeCode?: number
  closeReason?: string
  cause?: unknown
  seq?: number | undefined
  receipt?: Receipt | undefined
}

/** Every error of the client library. */
export class HotPocketClientError extends Error {
  override readonly name = 'HotPocketClientError'
  readonly code: ClientErrorCode
  readonly url: string | undefined
  readonly closeCode: number | undefined
  readonly closeReason: string | undefined
  /** The ledger that took a signed request, if the node has named it. */
  readonly seq: number | undefined
  /** Proves a `contract_error` or `no_answer`, if a receipt was asked for. */
  readonly receipt: Receipt | undefined

  constructor(code: ClientErrorCode, message: string, details: ClientErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.url = details.url
    this.closeCode = details.closeCode
    this.closeReason = details.closeReason
    this.seq = details.seq
    this.receipt = details.receipt
  }
}
