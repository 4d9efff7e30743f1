/**
 * Warns of a time limit for requests that the network's limit for a whole execution, `exectimeout`, would cut short. A
 * hanging request then holds its whole ledger up until that limit.
 *
 * Such a program works otherwise, and a slow server may need its `timeout` only to start, so nothing is refused.
 */
import { adaptedOf, budgetMsOf, DEFAULT_OPTIONS, openRequestsOf } from '../../adapters/index.ts'
import { parseSettings } from '../../config/index.ts'
import type { ProgramCommand } from './manifest.ts'

/**
 * Says why the program's limit does not fit `execTimeoutMs`, and what to do, or returns null.
 *
 * @param raise says how the caller's user gets an `exectimeout` of at least that many ms
 */
export function checkBudget(
  { args, settings = [] }: Pick<ProgramCommand, 'args' | 'settings'>,
  execTimeoutMs: number,
  raise: (ms: number) => string
): string | null {
  const { budget = 0 } = parseSettings(settings) as { budget?: number }
  const adapted = adaptedOf({ args })
  const timeout = adapted?.options.timeout ?? DEFAULT_OPTIONS.timeout
  const adapterMs = adapted === null ? 0 : budgetMsOf(timeout)
  const neededMs = Math.max(budget, adapterMs)
  if (neededMs < execTimeoutMs) return null
  const isOfAdapter = adapterMs > budget
  const found = isOfAdapter
    ? `the adapter's timeout of ${timeout} s needs a budget of ${adapterMs} ms, which`
    : `the program's budget of ${budget} ms`
  const key = isOfAdapter ? '"timeout" in "adapteroptions" of' : '"budget" in'
  return `${found} is not below the ${execTimeoutMs} ms that a whole execution may take (exectimeout), so a request that hangs holds up its whole ledger: lower ${key} contract.json, or ${raise(neededMs + 1)}`
}

/** How many requests one ledger may hold before the program's adapter begins to refuse them. */
export function requestsPerLedger({ args }: Pick<ProgramCommand, 'args'>): number {
  const adapted = adaptedOf({ args })
  if (adapted === null) return Number.POSITIVE_INFINITY
  return openRequestsOf(adapted.options.requests ?? DEFAULT_OPTIONS.requests)
}

export const raiseByConfigSet = (ms: number): string => `raise exectimeout to at least ${ms} with \`hp-p2p config set\``

export const raiseByOption = (ms: number): string => `give --exectimeout with at least ${ms}`
