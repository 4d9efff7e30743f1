import { CAUSES, type Difference, describeComparison } from '../../../storage/compare/index.ts'

/**
 * Formats the report of a stale read: a resident program has answered from an in-memory cache that a later ledger has
 * outdated.
 *
 * @param difference between the answers of a running program and of one that has just started
 */
export function describeStaleRead(difference: Difference): string[] {
  const [cause, remedy] = CAUSES['read-cache']
  const lines = describeComparison({ differences: [difference], more: 0 }, ['running', 'restarted'])
  return [`a read depends on: ${cause}`, ...[...lines, `remedy: ${remedy}`].map((line) => `  ${line}`)]
}
