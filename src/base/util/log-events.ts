/**
 * The log lines that programs look for, such as `dev` and the test harnesses. Each has its name in the field `event`,
 * so that its message is free to change.
 */
export const LOG_EVENT = {
  started: 'started',
  strayError: 'stray-error',
  ledgerVoid: 'ledger-void',
  outputsDropped: 'outputs-dropped',
  outvoted: 'outvoted',
  replayHint: 'replay-hint',
  stateRestored: 'state-restored',
  stateCopied: 'state-copied'
} as const

/** The events which say that some result of a ledger was not agreed. */
export const DIFFERENCE_EVENTS: readonly unknown[] = [
  LOG_EVENT.ledgerVoid,
  LOG_EVENT.outputsDropped,
  LOG_EVENT.outvoted
]
