/**
 * Tells which inputs a ledger executes, and which it only carries for a later retry. After a failed execution, the
 * following ledgers carry its inputs in groups and run them again (see src/consensus/retries.ts). protocols/retries.md
 * has the rules.
 */
import type { AgreedResult } from './execution.ts'
import type { Ledger, LedgerHeader, LedgerInput, Retry, RetryGroup } from './ledger.ts'

export * from './stop.ts'
export type { Retry, RetryGroup }

type Body = Pick<Ledger, 'inputs' | 'retry'> & { header: Pick<LedgerHeader, 'retry'> }

/** The group that a ledger runs, if it runs one. */
export function runningGroupOf({ header, retry }: Body): RetryGroup | undefined {
  return header.retry?.runs ? retry?.groups[0] : undefined
}

/** The inputs that a ledger runs. */
export function workOf(ledger: Body): LedgerInput[] {
  const group = runningGroupOf(ledger)
  return group === undefined ? ledger.inputs : group.inputs.slice(0, group.count)
}

/** The inputs of all groups. */
export function carriedIn(retry: Pick<Retry, 'groups'> | undefined): LedgerInput[] {
  return retry?.groups.flatMap(({ inputs }) => inputs) ?? []
}

/** The inputs that a ledger holds for later ledgers. */
export function waitingIn(ledger: Body): LedgerInput[] {
  return carriedIn(ledger.retry).slice(runningGroupOf(ledger)?.count ?? 0)
}

/** An execution without effect is the only one that may be repeated. */
export function hasEffect(status: AgreedResult['status']): boolean {
  return status === 'ok' || status === 'state-only'
}

/**
 * What has become of a ledger's inputs: those that have the outcome of its execution, and those that a later ledger runs.
 *
 * @param isRepeated the flag `repeats` of the next header
 */
export function sortByOutcome(ledger: Body, isRepeated: boolean): { settled: LedgerInput[]; open: LedgerInput[] } {
  const work = workOf(ledger)
  const waiting = waitingIn(ledger)
  return isRepeated ? { settled: [], open: [...waiting, ...work] } : { settled: work, open: waiting }
}
