/** How much may wait for a ledger. Whole numbers of at least 1. */
export interface PendingLimits {
  /** Bytes of one input. */
  inputBytes: number
  userInputs: number
  userBytes: number
  inputs: number
  bytes: number
}

export const DEFAULT_PENDING_LIMITS: Readonly<PendingLimits> = {
  inputBytes: 4 * 1024 * 1024,
  userInputs: 1_024,
  userBytes: 16 * 1024 * 1024,
  inputs: 65_536,
  bytes: 256 * 1024 * 1024
}
