/** How much may wait for a ledger. Whole numbers of at least 1. */
export const DEFAULT_PENDING_LIMITS = {
  /** Bytes of one input. */
  inputBytes: 4 * 1024 * 1024,
  userInputs: 1_024,
  userBytes: 16 * 1024 * 1024,
  inputs: 65_536,
  bytes: 256 * 1024 * 1024
}

export type PendingLimits = typeof DEFAULT_PENDING_LIMITS
