import type { Ledger } from './api.js'

/** Nodes give a ledger's secret only to an adapter. It is kept apart, so that printing a ledger cannot show it. */
export const ledgerSecrets = new WeakMap<Pick<Ledger, 'hash'>, string>()
