import type { HotPocketClientError } from './errors.js'
import type { Notice } from './messages.js'

export interface Output {
  bytes: Uint8Array
  /** The output as text when the node sent it as text, else null. */
  text: string | null
}

export interface ClientEvents {
  /** Connected, and the challenge is answered: inputs may be sent. */
  open: { url: string; challenge: string }
  /** All that the contract wrote to this user in one ledger, byte for byte. */
  output: Output
  /** A value that the contract's library sent to this user unasked. */
  message: unknown
  /** Why an input is in no ledger, or what became of a ledger. */
  notice: Notice
  /** A connection ended. Its unanswered inputs may or may not be in a ledger. */
  close: { url: string; code: number; reason: string; willReconnect: boolean }
  /** An attempt to connect failed, the client gave up, or the contract sent an error that names no request. */
  error: HotPocketClientError
}
