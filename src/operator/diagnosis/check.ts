/** The result of a check: `check` for one that has found nothing wrong, and `raise` for a condition. */

import { errorCodeOf, isDiskFull } from '../../base/util/thrown.ts'
import { explainNoRoom } from '../../storage/state/index.ts'
import { type Condition, SEVERITIES, type Severity } from '../admin-api/conditions.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { CATALOGUE, type Code } from './catalogue.ts'

export function check(name: string, state: 'ok' | 'note', found: string, advice: string | null = null): DoctorCheck {
  return { name, state, found, advice }
}

/** Reports a condition. The catalogue supplies whatever is left out. */
export function raise(
  code: Code,
  cause: string,
  remedy: string | null = null,
  overrides: Partial<Pick<DoctorCheck, 'name' | 'breaks' | 'subject' | 'isDetail'> & { state: Severity }> = {}
): DoctorCheck {
  const { name, severity, breaks = [], remedy: usual } = CATALOGUE[code]
  return { name, state: severity, found: cause, advice: remedy ?? usual, code, breaks, ...overrides }
}

/** Picks the conditions out of the results of checks, the worst first. */
export function toConditions(checks: readonly DoctorCheck[]): Condition[] {
  const conditions = checks.flatMap(
    ({ code, state, breaks = [], subject, found, advice, isDetail, causedBy }): Condition[] => {
      if (code === undefined || state === 'ok' || isDetail) return []
      const { summary, remedy, unready = false } = CATALOGUE[code as Code]
      return [
        {
          code,
          severity: state,
          breaks,
          unready,
          ...(subject && { subject }),
          ...(causedBy && { causedBy }),
          summary,
          cause: found,
          remedy: advice ?? remedy
        }
      ]
    }
  )
  const rank = ({ severity, breaks }: Condition): number =>
    2 * SEVERITIES.indexOf(severity) + Number(breaks.length === 0)
  return conditions.sort((a, b) => rank(a) - rank(b))
}

/** One sentence for the log. A remedy that the manual has anyway is left out. */
export const toSentence = ({ code, cause, remedy }: Condition): string =>
  remedy === CATALOGUE[code as Code].remedy ? cause : `${cause}: ${remedy}`

/** Returns the remedy for a file system error, or null if the error code suggests none. */
export function adviseOnFiles(error: unknown, place: string): string | null {
  const code = errorCodeOf(error)
  if (code === 'EACCES' || code === 'EPERM') return `check the owner and the mode of ${place}`
  if (code === 'EROFS') return `mount the file system of ${place} so that it can be written`
  return isDiskFull(error) ? explainNoRoom(error, place) : null
}
