/**
 * The node's data about the ledger that a resident program is executing. resident.ts sets it, and an adapter derives
 * the wrapped program's clock and random bytes from it.
 */
export const running: {
  facts?: {
    lcl: string
    users?: string[]
    state?: string
    changed?: { since: string; blocks: [string, number[]][] }
    secret?: string
    timems?: number
    founding?: 1
    httpRefusals?: 1
  }
  /** Once an adapter is told to end: the time of the ledger for which that happens. */
  farewellMs?: number
  /** Before it ends, it is to run its server's timers until they have saved. */
  runsDistantTimers?: boolean
  /** Set while the message is a plain line: the end that the user has sent, and that its request lacks. */
  lineEnd?: string | undefined
} = {}
