import type { Hash, PublicKey } from '../ids.ts'

/** What every input has, in a queue as in a ledger. */
export interface InputBase {
  user: PublicKey
  id: Hash
  content: Uint8Array
}

/** The properties in which the kinds of inputs differ. Rules that depend on earlier ledgers are in src/consensus. */
export interface InputRules<Input> {
  /** Stands for the kind in the hash of a ledger's inputs, so that no peer can strip a signature. */
  readonly hashTag: number
  /** Its sender has logged in. A proposal must prove that, and the sender hears of the input by notices. */
  readonly hasSession: boolean
  /** Its id depends on the login, so only the proof of that very session can go with it. */
  readonly isBoundToSession: boolean
  /** It is valid for a few ledgers only, so neither the fair share nor the throttle holds it back. */
  readonly expiresSoon: boolean
  signatureOf(input: Input): Uint8Array | undefined
  /** The bytes that the hash of a ledger's inputs covers beside the id. */
  hashedBytesOf(input: Input): Uint8Array
  /** How many messages the contract gets of it. */
  requestsIn(input: Input): number
  /** The key of `WIRE` that names the oldest version with such an input. */
  featureOf(input: Input): 'oldest' | 'signedInputs' | 'requestBatches' | 'idempotentBatches'
}
