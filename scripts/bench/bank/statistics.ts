/**
 * Compares two contenders, and says how far the result can be trusted.
 *
 * Two starts of a network differ by more than the turns of one, so the unit of sampling is the start. Each gives one
 * figure for each contender. The contenders of a start took turns, so the machine's drift cancels in their ratio. The
 * interval is Student's over the logarithms of these ratios, which makes that of b / a the inverse of that of a / b.
 */
import { quantile } from '../measures.ts'

/** What one turn adds to a figure, such as answers per seconds. */
export interface Quotient {
  amount: number
  per: number
}

/** What one turn adds to a percentile. A turn has too few waits for a percentile of its own, so all turns are pooled. */
export interface Waits {
  waits: readonly number[]
  /** The part of the waits that lies below the figure, such as 0.99. */
  share: number
}

/** All turns of one figure are of the same kind. */
export type Reading = Quotient | Waits

/** A ratio with its 95 % confidence interval. */
export interface Ratio {
  value: number
  low: number
  high: number
}

/** The 97.5 % quantile of Student's t distribution for 1 to 9 degrees of freedom. */
const T_QUANTILES = [12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262]

/** Beyond the table, the quantile's series in 1 / degrees is right to 0.2 %. */
const tQuantile = (degrees: number): number => T_QUANTILES[degrees - 1] ?? 1.96 + 2.372 / degrees + 2.823 / degrees ** 2

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

/** The figure of one start. Divides the totals, so that a stall counts with its whole length, or pools all waits. */
export function figureOf(turns: readonly Reading[]): number {
  const pooled = turns.filter((turn) => 'waits' in turn)
  if (pooled[0] !== undefined) {
    const sorted = pooled.flatMap(({ waits }) => waits).sort((a, b) => a - b)
    return quantile(sorted, pooled[0].share)
  }
  const quotients = turns.filter((turn) => 'per' in turn)
  return sum(quotients.map(({ amount }) => amount)) / sum(quotients.map(({ per }) => per))
}

/** A contender's figure over its starts. The quotient of two such means is the value of their ratio. */
export const geometricMean = (values: readonly number[]): number => Math.exp(sum(values.map(Math.log)) / values.length)

/**
 * Returns the ratio of two contenders' figures, which must be of the same starts. One start alone bounds nothing.
 *
 * @throws Error if a figure is missing, or not above zero
 */
export function compare(own: readonly number[], other: readonly number[]): Ratio {
  const starts = own.length
  if (starts === 0 || other.length !== starts) throw new Error('a comparison needs a figure of both from each start')
  const logs = own.map((figure, start) => Math.log(figure / (other[start] as number)))
  if (!logs.every(Number.isFinite)) throw new Error('a comparison needs figures above zero')
  const mean = sum(logs) / starts
  const variance = sum(logs.map((log) => (log - mean) ** 2)) / (starts - 1)
  const margin = starts === 1 ? Number.POSITIVE_INFINITY : tQuantile(starts - 1) * Math.sqrt(variance / starts)
  return { value: Math.exp(mean), low: Math.exp(mean - margin), high: Math.exp(mean + margin) }
}

/**
 * Returns the order of a round's turns. Every other round reverses all but the first, so that a contender does not
 * always follow the same one, and none has two turns in a row.
 */
export function orderOf<T>(contenders: readonly T[], round: number): T[] {
  return round % 2 === 0 ? [...contenders] : [...contenders.slice(0, 1), ...contenders.slice(1).reverse()]
}
