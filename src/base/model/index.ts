/** The domain types that the whole node shares. */
export type * from './config.js'
export type * from './execution.js'
export type * from './ids.js'
export type { BatchOffer, Input, InputKind } from './inputs/index.js'
export type * from './ledger.js'
export type * from './proposal.js'
export type * from './receipt.js'
export type * from './votes.js'
