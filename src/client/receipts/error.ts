/**
 * - `malformed`: it is no receipt, or a part of it cannot be read.
 * - `other_network`: it is not of the given network.
 * - `altered`: the validators did not agree on this user, request and answer.
 * - `unsigned`: a ledger in it lacks the valid signatures of a quorum.
 * - `recovery`: it rests on a recovery that was not named.
 * - `abandoned`: it is of the ledgers that a named recovery gave up.
 * - `other_validators`: too few of the named validators have signed it.
 * - `other_request`: it is not the receipt of the expected request.
 */
export type ReceiptErrorCode =
  | 'malformed'
  | 'other_network'
  | 'altered'
  | 'unsigned'
  | 'recovery'
  | 'abandoned'
  | 'other_validators'
  | 'other_request'

/** Why a receipt proves nothing. The message never quotes the receipt's text. */
export class ReceiptError extends Error {
  override readonly name = 'ReceiptError'
  readonly code: ReceiptErrorCode

  constructor(code: ReceiptErrorCode, message: string) {
    super(message)
    this.code = code
  }
}

export const malformed = (reason: string): ReceiptError => new ReceiptError('malformed', reason)
