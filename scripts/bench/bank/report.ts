/** Turns the turns of a row into lines of a Markdown table. */
import type { Turn } from './contest.js'
import { compare, figureOf, type Quotient } from './statistics.js'

/** The contender that every other is compared with. */
export const SUBJECT = 'this'

export const formatFigure = (value: number): string => value.toLocaleString('en-US', { maximumSignificantDigits: 3 })

const formatLine = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`

export function formatHead(names: readonly string[]): string {
  const head = ['Row', 'Rounds', ...names.map((name) => (name === SUBJECT ? name : `${SUBJECT} / ${name}`))]
  return [head, head.map(() => '---')].map(formatLine).join('\n')
}

/** The turns' values of one figure. The default is the row's main figure, which is the first. */
export const quotientsOf = (turns: readonly Turn[], index = 0): Quotient[] =>
  turns.flatMap((turn) => Object.values(turn)[index] ?? [])

/**
 * One line for each figure. A cell has the subject's ratio to that contender, its interval, and the contender's own
 * figure. A contender that is not among `names` gets a line of its own for the main figure.
 */
export function formatRow(title: string, names: readonly string[], turns: ReadonlyMap<string, Turn[]>): string {
  const own = turns.get(SUBJECT) ?? []
  const formatCell = (name: string, index: number): string => {
    if (!turns.has(name)) return ''
    const other = quotientsOf(turns.get(name) ?? [], index)
    const figure = formatFigure(figureOf(other))
    if (name === SUBJECT) return figure
    const { value, low, high } = compare(quotientsOf(own, index), other)
    return `${value.toFixed(2)} [${low.toFixed(2)}, ${high.toFixed(2)}] (${figure})`
  }
  const lines = Object.keys(own[0] ?? {}).map((label, index) => [
    ...(index === 0 ? [`**${title}**, ${label}`, String(own.length)] : [label, '']),
    ...names.map((name) => formatCell(name, index))
  ])
  for (const extra of turns.keys()) {
    if (names.includes(extra)) continue
    lines.push([`${SUBJECT} / ${extra}`, '', ...names.map((name) => (name === SUBJECT ? formatCell(extra, 0) : ''))])
  }
  return lines.map(formatLine).join('\n')
}
