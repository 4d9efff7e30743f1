/** What the node has said of the ledger that runs now. An adapter makes the program's clock and random bytes of it. */
export const running: { facts?: { lcl: string; state?: string; secret?: string; timems?: number } } = {}
