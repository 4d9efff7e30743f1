import type { Ledger } from './api.js'

/** Nodes give a ledger's secret only to an adapter. It is kept apart, so that printing a ledger cannot show it. */
export const ledgerSecrets = new WeakMap<Pick<Ledger, 'hash'>, string>()

/** What the node has said of the ledger that runs now. An adapter makes the program's clock and random bytes of it. */
export const running: { facts?: { lcl: string; state?: string; secret?: string; timems?: number } } = {}
