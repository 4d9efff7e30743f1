/** Lengths of time, as people write and read them. */

import prettyMs from 'pretty-ms'
import type { Duration } from '../model/history.ts'

export const DAY_MS = 86_400_000

/** Months and years have their greatest length, so that what must be kept for "6 months" never goes a day early. */
const UNITS: [ms: number, names: string[]][] = [
  [1000, ['s', 'sec', 'second']],
  [60_000, ['m', 'min', 'minute']],
  [3_600_000, ['h', 'hr', 'hour']],
  [DAY_MS, ['d', 'day']],
  [7 * DAY_MS, ['w', 'wk', 'week']],
  [31 * DAY_MS, ['mo', 'mon', 'mth', 'month']],
  [366 * DAY_MS, ['y', 'yr', 'year']]
]
const UNIT_MS = new Map(
  UNITS.flatMap(([ms, names]) =>
    names.flatMap((name) => (name.length > 1 ? [name, `${name}s`] : name)).map((name) => [name, ms])
  )
)
/** Sums of this and a date are still exact. */
const DURATION_MAX_MS = 9_999_999 * DAY_MS

/** The form of a duration. It does not check the unit. */
export const DURATION = /^ *0*(\d{1,7}(?:\.\d{1,3})?) *([A-Za-z]{1,7}) *$/

/** Returns the milliseconds of a `Duration`, which are whole seconds, and null for any other value. */
export function durationMs(value: unknown): number | null {
  const [, count, unit = ''] = (typeof value === 'string' && DURATION.exec(value)) || []
  // Some programs write months as a capital M, and others minutes.
  const unitMs = unit === 'M' ? undefined : UNIT_MS.get(unit.toLowerCase())
  if (unitMs === undefined) return null
  const ms = 1000 * Math.round((Number(count) * unitMs) / 1000)
  return ms > 0 && ms <= DURATION_MAX_MS ? ms : null
}

export const isDuration = (value: unknown): value is Duration => durationMs(value) !== null

/** True for a number with the unit `m` or `M`, by which people mean months as well as minutes. */
export const isBareM = (value: unknown): value is string => typeof value === 'string' && /^[ \d.]*\d *m *$/i.test(value)

/** Offers both readings of a value that `isBareM`. */
export function spellOutM(value: string): string {
  const count = Number.parseFloat(value)
  return `write "${count}min" for minutes, or "${count}mo" for months`
}

/** True for a time such as `3.650 days`, whose point much of Europe reads as a separator of thousands. */
const hasThousandsPoint = (value: unknown): value is string =>
  typeof value === 'string' && /^ *0*[1-9]\d{0,2}\.\d{3} *[a-z]+ *$/i.test(value)

/** Offers both readings of a time that its author may have meant far longer than it is read. Otherwise returns null. */
export function spellOutAmbiguous(value: unknown): string | null {
  if (isBareM(value)) return spellOutM(value)
  const ms = durationMs(value)
  if (ms === null || !hasThousandsPoint(value)) return null
  return `write "${value.trim().replace('.', '')}", or "${toDuration(ms) ?? describeSpan(ms)}" if the point marks a fraction`
}

/** The opposite of `durationMs`. Returns null if no duration has this length. */
export function toDuration(ms: number): Duration | null {
  const unit = ['d', 'h', 'min'].find((name) => ms % (UNIT_MS.get(name) as number) === 0) ?? 's'
  const text = `${ms / (UNIT_MS.get(unit) as number)}${unit}`
  return durationMs(text) === ms ? (text as Duration) : null
}

/** Rounds down to two units, and to whole seconds, of which it gives at least one: 30 days, 1 minute 30 seconds. */
export function describeSpan(ms: number): string {
  // An estimate from a rate of zero is infinite, and must not make `status` throw.
  if (!Number.isFinite(ms)) return 'an unknown time'
  return prettyMs(Math.max(1000, ms), { verbose: true, unitCount: 2, secondsDecimalDigits: 0, hideYear: true })
}
