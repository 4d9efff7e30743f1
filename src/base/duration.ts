/** Lengths of time, as people write and read them. */

import type { Duration } from '../model/history.js'

export const DAY_MS = 86_400_000
const UNIT_MS: Record<string, number> = { s: 1000, m: 60_000, h: 3_600_000, d: DAY_MS }

export const DURATION = /^0*([1-9]\d{0,6})([smhd])$/

/** Returns the milliseconds of a `Duration`, and null for any other value. */
export function durationMs(value: unknown): number | null {
  const [, count, unit = ''] = (typeof value === 'string' && DURATION.exec(value)) || []
  return count === undefined ? null : Number(count) * (UNIT_MS[unit] as number)
}

export const isDuration = (value: unknown): value is Duration => durationMs(value) !== null

/** Rounds down to the largest unit of which there are at least two: 30 days, 36 hours, 5 minutes, 90 s. */
export function describeSpan(ms: number): string {
  const days = Math.floor(ms / DAY_MS)
  const hours = Math.floor(ms / 3_600_000)
  const minutes = Math.floor(ms / 60_000)
  if (days > 1) return `${days} days`
  if (hours > 1) return `${hours} hours`
  return minutes > 1 ? `${minutes} minutes` : `${Math.floor(ms / 1000)} s`
}
