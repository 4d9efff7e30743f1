import { formatCount } from '../../base/util/format.ts'
import type { StrayErrors } from '../../base/util/stray-errors.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { check, raise } from './check.ts'

/** An older error is only noted, so that a single one does not leave a warning until the next restart. */
const RECENT_MS = 24 * 3600 * 1000

/** Names the unexpected errors that the node has survived. */
export function examineStrayErrors({ count, last }: Pick<StrayErrors, 'count' | 'last'>): DoctorCheck[] {
  if (last === null) return []
  const found = `${formatCount(count, 'unexpected error')} since the start, the last at ${new Date(last.atMs).toISOString()}: ${last.text}`
  return [Date.now() - last.atMs < RECENT_MS ? raise('unexpected-error', found) : check('errors', 'note', found)]
}
