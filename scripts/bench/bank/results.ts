/** The lines of the file that `--save` writes. */
import type { Turn } from './contest.js'
import { readingsOf, SUBJECT } from './report.js'
import type { RowName } from './rows.js'
import { compare, figureOf, type Ratio } from './statistics.js'
import type { Warmth } from './warm-up.js'

/** The main figure of one contender in one row, which is all that the chart needs. */
export interface Result {
  row: RowName
  system: string
  value: number
}

export interface FullResult extends Result {
  /** The version of Node.js that ran our nodes and all users. */
  node: string
  rounds: number
  warmUp: Warmth | undefined
  /** By their labels. The ratio is the subject's figure divided by this one. */
  figures: Record<string, { value: number; ratio: Ratio | undefined }>
}

export function resultsOf(
  row: RowName,
  turns: ReadonlyMap<string, Turn[]>,
  warmths: ReadonlyMap<string, Warmth>
): FullResult[] {
  const subject = turns.get(SUBJECT) ?? []
  return [...turns].map(([system, own]) => {
    const figures = Object.keys(own[0] ?? {}).map((label, index) => {
      const readings = readingsOf(own, index)
      const ratio = system === SUBJECT ? undefined : compare(readingsOf(subject, index), readings)
      return [label, { value: figureOf(readings), ratio }] as const
    })
    return {
      row,
      system,
      value: figureOf(readingsOf(own)),
      node: process.version,
      rounds: own.length,
      warmUp: warmths.get(system),
      figures: Object.fromEntries(figures)
    }
  })
}

const shorten = (_: string, value: unknown): unknown =>
  typeof value === 'number' ? Number(value.toPrecision(4)) : value

export const formatResults = (results: readonly FullResult[]): string =>
  results.map((result) => `${JSON.stringify(result, shorten)}\n`).join('')
