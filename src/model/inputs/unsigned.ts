import type { InputBase, InputRules } from './rules.js'

/** One message, for which only the node vouches that its user has logged in to. */
export interface UnsignedInput extends InputBase {
  kind: 'unsigned'
}

export const UNSIGNED_RULES: InputRules<UnsignedInput> = {
  mark: 0,
  hasSession: true,
  isBoundToSession: true,
  expiresSoon: false,
  signatureOf: () => undefined,
  hashedBytesOf: ({ content }) => content,
  requestsIn: () => 1,
  featureOf: () => 'oldest'
}
