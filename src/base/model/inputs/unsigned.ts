import type { InputBase, InputRules } from './rules.ts'

/** One message without a signature of its own. Only the node at which its user has logged in vouches for it. */
export interface UnsignedInput extends InputBase {
  kind: 'unsigned'
}

export const UNSIGNED_RULES: InputRules<UnsignedInput> = {
  hashTag: 0,
  hasSession: true,
  isBoundToSession: true,
  expiresSoon: false,
  signatureOf: () => undefined,
  hashedBytesOf: ({ content }) => content,
  requestsIn: () => 1,
  featureOf: () => 'oldest'
}
