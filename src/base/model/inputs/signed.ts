import type { InputBase, InputRules } from './rules.ts'

/** A user's signature over an input container, and what the container says. */
export interface InputSignature {
  signature: Uint8Array
  nonce: bigint
  /** The last ledger that may take the input. */
  maxSeq: number
}

/** One message, signed in HotPocket's way. Its content is the exact container, and its id is the hash of the signature. */
export interface SignedInput extends InputBase {
  kind: 'signed'
  signed: InputSignature
}

export const SIGNED_RULES: InputRules<SignedInput> = {
  hashTag: 1,
  hasSession: true,
  isBoundToSession: false,
  expiresSoon: true,
  signatureOf: ({ signed }) => signed.signature,
  hashedBytesOf: ({ content }) => content,
  requestsIn: () => 1,
  featureOf: () => 'signedInputs'
}
