/** Formats the causes of a difference, for `hp-p2p check` and `hp-p2p replay`. */
import { CAUSES, type Cause, describeComparison, USUAL_CAUSES } from '../../../storage/compare/index.ts'
import type { Leak } from './attribute.ts'

/** @param remedyOf may replace the usual remedy */
export function describeLeak(leak: Leak, remedyOf?: (cause: Cause) => string | null | undefined): string[] {
  const [name, usual] = leak.cause === null ? ['an unknown cause', `look for ${USUAL_CAUSES}`] : CAUSES[leak.cause]
  const remedy = (leak.cause && remedyOf?.(leak.cause)) ?? usual
  const details = [...describeComparison(leak, ['one', 'other']), `remedy: ${remedy}`]
  return [`depends on: ${name}`, ...details.map((line) => `  ${line}`)]
}
