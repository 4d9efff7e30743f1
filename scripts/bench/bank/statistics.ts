/**
 * Compares two contenders that took turns, and says how far the result can be trusted.
 *
 * A machine's speed drifts, so turns that are minutes apart cannot be compared. The unit of sampling is therefore the
 * round, in which each contender has one turn. The interval comes from the jackknife: it leaves out one round at a
 * time, for both contenders together, so a drift that slows both alike cancels. It works on the logarithm of the
 * ratio, which makes the interval of b / a the inverse of that of a / b.
 */
import { quantile } from '../measures.js'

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

/** Fewer rounds say too little about their own spread. */
export const ROUNDS_MIN = 4

/** The 97.5 % quantile of Student's t distribution for 3 to 9 degrees of freedom. */
const T_QUANTILES = [3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262]

/** Beyond the table, the quantile's series in 1 / degrees is right to 0.2 %. */
const tQuantile = (degrees: number): number => T_QUANTILES[degrees - 3] ?? 1.96 + 2.372 / degrees + 2.823 / degrees ** 2

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

/** Divides the totals, so that a stall counts with its whole length, or takes the percentile of all waits. */
export function figureOf(turns: readonly Reading[]): number {
  const pooled = turns.filter((turn) => 'waits' in turn)
  if (pooled[0] !== undefined) {
    const sorted = pooled.flatMap(({ waits }) => waits).sort((a, b) => a - b)
    return quantile(sorted, pooled[0].share)
  }
  const quotients = turns.filter((turn) => 'per' in turn)
  return sum(quotients.map(({ amount }) => amount)) / sum(quotients.map(({ per }) => per))
}

/**
 * Returns the ratio of two figures. Turns with the same index must be of the same round.
 *
 * @throws Error if the turns allow no interval
 */
export function compare(own: readonly Reading[], other: readonly Reading[]): Ratio {
  const rounds = own.length
  if (other.length !== rounds || rounds < ROUNDS_MIN) {
    throw new Error(`a comparison needs ${ROUNDS_MIN} whole rounds, and has ${rounds} and ${other.length} turns`)
  }
  const value = figureOf(own) / figureOf(other)
  const logs = own.map((_, round) => Math.log(figureOf(own.toSpliced(round, 1)) / figureOf(other.toSpliced(round, 1))))
  const mean = sum(logs) / rounds
  const standardError = Math.sqrt(((rounds - 1) / rounds) * sum(logs.map((log) => (log - mean) ** 2)))
  const factor = Math.exp(tQuantile(rounds - 1) * standardError)
  if (!Number.isFinite(factor)) throw new Error('a comparison needs figures above zero')
  return { value, low: value / factor, high: value * factor }
}

/**
 * Returns the order of a round's turns. Every other round reverses all but the first, so that a contender does not
 * always follow the same one, and none has two turns in a row.
 */
export function orderOf<T>(contenders: readonly T[], round: number): T[] {
  return round % 2 === 0 ? [...contenders] : [...contenders.slice(0, 1), ...contenders.slice(1).reverse()]
}
