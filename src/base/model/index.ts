/** The domain types that the whole node shares. */
export type * from './config.ts'
export type * from './execution.ts'
export type * from './ids.ts'
export type { BatchOffer, Input, InputKind } from './inputs/index.ts'
export type * from './ledger.ts'
export type * from './proposal.ts'
export type * from './receipt.ts'
export type * from './votes.ts'
