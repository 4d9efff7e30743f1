/** The file that `--save` writes: one line of JSON for each start. Tables and the chart are computed from it alone. */
import { ROW_NAMES, type RowName } from './rows.ts'
import { compare, geometricMean, type Ratio } from './statistics.ts'

/** The contender that every other is compared with. */
export const SUBJECT = 'this'
/** Another release. */
export const BEFORE = 'before'
/** The subject once more. Its ratio shows what chance alone does. */
export const CONTROL = 'copy'
/** The compared build, with a gate in its bank. */
export const GATED = 'gated'
/** The compared build, with `strictanswers` 0. */
export const LENIENT = 'lenient'

/** A published row rests on at least so many starts. */
export const STARTS_MIN = 5

/** What must be the same in all starts of a file. */
export interface Setup {
  machine: string
  /** The version of Node.js that ran our nodes and all users. */
  node: string
  /** By contender. The digest covers the built files. */
  builds: Record<string, { version: string; digest: string }>
  /** The options that change what is measured, where they differ from their defaults. */
  options: string
}

/** By contender, and then by label. The main figure comes first. */
export type Figures = Record<string, Record<string, number>>

export interface Start {
  setup: Setup
  seconds: number
  /** Is empty if the start has failed. */
  rows: Partial<Record<RowName, Figures>>
  failure?: string
}

const shorten = (_: string, value: unknown): unknown =>
  typeof value === 'number' ? Number(value.toPrecision(4)) : value

export const formatStart = (start: Start): string => `${JSON.stringify(start, shorten)}\n`

/** Says in what two setups differ, or returns null. */
export function findDifference(first: Setup, second: Setup): string | null {
  const parts = ['machine', 'node', 'builds', 'options'] as const
  return parts.find((part) => JSON.stringify(first[part]) !== JSON.stringify(second[part])) ?? null
}

/** @throws Error for a line that is no start, and for starts that do not belong together */
export function parseStarts(text: string): Start[] {
  const starts: Start[] = []
  for (const [index, line] of text.split('\n').entries()) {
    if (line.trim() === '') continue
    const start = (
      line.startsWith('{"setup":') && line.trimEnd().endsWith('}') ? JSON.parse(line) : null
    ) as Start | null
    if (start === null) throw new Error(`line ${index + 1} is no whole start: remove it`)
    const difference = findDifference((starts[0] ?? start).setup, start.setup)
    if (difference !== null) throw new Error(`line ${index + 1} differs from the first in its ${difference}`)
    starts.push(start)
  }
  return starts
}

export const figuresOf = (starts: readonly Start[], row: RowName): Figures[] =>
  starts.map(({ rows }) => rows[row]).filter((figures) => figures !== undefined)

export const rowsOf = (starts: readonly Start[]): RowName[] =>
  ROW_NAMES.filter((row) => figuresOf(starts, row).length > 0)

/** One figure of one contender, over the starts in which it took part. */
export interface Summary {
  starts: number
  value: number
  /** The subject's figure divided by this one. */
  ratio: Ratio
}

/** Returns nothing if the contender has no figure in this row. The default label is that of the main figure. */
export function summarise(
  starts: readonly Start[],
  row: RowName,
  contender: string,
  label?: string
): Summary | undefined {
  const shared = figuresOf(starts, row).filter((figures) => contender in figures)
  if (shared.length === 0) return undefined
  const valuesOf = (name: string): number[] =>
    shared.map(({ [name]: figures = {} }) => (label === undefined ? Object.values(figures)[0] : figures[label]) ?? 0)
  const values = valuesOf(contender)
  return { starts: shared.length, value: geometricMean(values), ratio: compare(valuesOf(SUBJECT), values) }
}
