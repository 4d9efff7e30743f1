/**
 * Why a receipt was refused.
 *
 * - `malformed`: it is not a receipt, or a part of it cannot be read.
 * - `other_network`: it belongs to another network.
 * - `altered`: the validators did not agree on this user, request and answer.
 * - `unsigned`: a ledger in it lacks the valid signatures of a quorum.
 * - `recovery`: it depends on a recovery that `recoveries` does not name in full.
 * - `abandoned`: its ledger was abandoned by a recovery that you named.
 * - `other_validators`: too few of the validators that the id or `validators` names have signed it.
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

/** Says why `verifyReceipt` has refused a receipt. The message never quotes the receipt's text. */
export class ReceiptError extends Error {
  override readonly name = 'ReceiptError'
  /** Why the receipt was refused. */
  readonly code: ReceiptErrorCode

  constructor(code: ReceiptErrorCode, message: string) {
    super(message)
    this.code = code
  }
}

export const malformed = (reason: string): ReceiptError => new ReceiptError('malformed', reason)
