/** Ledgers as bytes and the hashes over them; protocols/ledger.md is the specification. */

export * from './approvals.ts'
export * from './genesis.ts'
export * from './hashes.ts'
export * from './header.ts'
export * from './outputs.ts'
export * from './record.ts'
