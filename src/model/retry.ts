/** How ledgers run inputs again after an execution without effect. protocols/retries.md has the rules. */
import type { Ledger, LedgerHeader, LedgerInput, Retry, RetryGroup } from './ledger.js'

export * from './stop.js'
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
