/** The kinds of inputs. Each has a module beside this one, with its type and its rules. */
import { BATCH_RULES, type BatchInput } from './batch.ts'
import type { InputRules } from './rules.ts'
import { SIGNED_RULES, type SignedInput } from './signed.ts'
import { UNSIGNED_RULES, type UnsignedInput } from './unsigned.ts'

export type { BatchOffer } from './batch.ts'

interface Inputs {
  unsigned: UnsignedInput
  signed: SignedInput
  batch: BatchInput
}

export type InputKind = keyof Inputs
export type Input<Kind extends InputKind = InputKind> = Inputs[Kind]

const RULES: { [Kind in InputKind]: InputRules<Input<Kind>> } = {
  unsigned: UNSIGNED_RULES,
  signed: SIGNED_RULES,
  batch: BATCH_RULES
}

/** Returns the rules of this input's kind. The types do not prevent it, but they must not be used for another kind. */
export const rulesOf = (input: Input): InputRules<Input> => RULES[input.kind]

export const requestsIn = (input: Input): number => rulesOf(input).requestsIn(input)
export const signatureOf = (input: Input): Uint8Array | undefined => rulesOf(input).signatureOf(input)
export const hasSession = (input: Input): boolean => rulesOf(input).hasSession

export const isUnsigned = <T extends Input>(input: T): input is T & UnsignedInput => input.kind === 'unsigned'
export const isSigned = <T extends Input>(input: T): input is T & SignedInput => input.kind === 'signed'
export const isBatch = <T extends Input>(input: T): input is T & BatchInput => input.kind === 'batch'
