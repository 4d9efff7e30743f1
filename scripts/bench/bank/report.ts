/** Writes figures and ratios as text, and all that a run has measured as a table in Markdown. */
import { figuresOf, rowsOf, type Start, SUBJECT, summarise } from './results.ts'
import { type RowName, rowOf } from './rows.ts'
import type { Ratio } from './statistics.ts'

export const formatFigure = (value: number): string => value.toLocaleString('en-US', { maximumSignificantDigits: 3 })

export function formatWithUnit(row: RowName, value: number): string {
  const { unit } = rowOf(row)
  return unit === undefined ? formatFigure(value) : `${formatFigure(value)} ${unit}`
}

/** Rounds an interval outwards, so that it includes 1 in print whenever it does in truth. */
export function rounded({ value, low, high }: Ratio): Ratio {
  const slack = 1e-9
  return { value, low: Math.floor(100 * low + slack) / 100, high: Math.ceil(100 * high - slack) / 100 }
}

export function formatRatio(ratio: Ratio): string {
  const { value, low, high } = rounded(ratio)
  return Number.isFinite(high) ? `${value.toFixed(2)} [${low.toFixed(2)}, ${high.toFixed(2)}]` : value.toFixed(2)
}

export function formatTable(head: readonly string[], lines: readonly (readonly string[])[]): string {
  const formatLine = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`.replaceAll('  ', ' ')
  return [formatLine(head), `|${'---|'.repeat(head.length)}`, ...lines.map(formatLine)].join('\n')
}

/** One line for each figure. A cell has the subject's ratio to that contender, its interval, and the contender's figure. */
export function formatReport(starts: readonly Start[]): string {
  const rows = rowsOf(starts)
  const names = new Set(rows.flatMap((row) => figuresOf(starts, row).flatMap((figures) => Object.keys(figures))))
  names.delete(SUBJECT)
  const lines = rows.flatMap((row) => {
    const all = figuresOf(starts, row)
    return Object.keys(all[0]?.[SUBJECT] ?? {}).map((label, index) => {
      const cells = [SUBJECT, ...names].map((name) => {
        const summary = summarise(starts, row, name, label)
        if (summary === undefined) return ''
        const figure = formatFigure(summary.value)
        return name === SUBJECT ? figure : `${formatRatio(summary.ratio)} (${figure})`
      })
      return [...(index === 0 ? [`**${row}**, ${label}`, String(all.length)] : [label, '']), ...cells]
    })
  })
  return formatTable(['Row', 'Starts', SUBJECT, ...[...names].map((name) => `${SUBJECT} / ${name}`)], lines)
}
