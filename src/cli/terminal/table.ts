/**
 * Formats tables. To fit a narrow terminal, it shortens values, wraps cells and drops the least important columns. A
 * pipe gets every column as plain text.
 */
import Table from 'cli-table3'
import { printable } from './output.ts'
import { terminalWidth, wrapText } from './terminal.ts'

export interface Column<T> {
  title: string
  value(row: T): string
  right?: boolean
  /** A shorter value for terminals that are too narrow for the whole table. */
  short?(row: T): string
  /** In a narrow terminal, this column wraps before other columns are dropped. */
  wraps?: boolean
  /** In a narrow terminal, columns with this rank are dropped, the lowest rank first. */
  spare?: number
}

/** A column's cells, with their full width and their smallest readable width. */
interface ColumnLayout {
  title: string
  cells: string[]
  right: boolean
  spare: number | undefined
  width: number
  least: number
}

/** A wrapping column keeps at least this width, unless its text is shorter. */
const WRAPPED_WIDTH = 18
/** Each column needs two spaces and a border, and the table needs a closing border. */
const BORDER_WIDTH = 3

function layOut<T>(rows: T[], column: Column<T>, isShort: boolean): ColumnLayout {
  const { title, right = false, wraps = false, spare } = column
  const cells = rows.map((row) => printable(isShort && column.short ? column.short(row) : column.value(row)))
  const width = [title, ...cells].reduce((most, { length }) => Math.max(most, length), 0)
  return { title, cells, right, spare, width, least: wraps ? Math.min(width, WRAPPED_WIDTH) : width }
}

const total = (columns: ColumnLayout[], key: 'width' | 'least'): number =>
  columns.reduce((sum, column) => sum + column[key] + BORDER_WIDTH, 1)

/** Narrows the widest column until the table fits. Columns above their minimum width are narrowed first. */
function narrow(columns: ColumnLayout[], terminal: number): void {
  for (let excess = total(columns, 'width') - terminal; excess > 0; excess--) {
    const ample = columns.filter(({ width, least }) => width > least)
    const widest = (ample.length > 0 ? ample : columns).reduce((one, other) => (other.width > one.width ? other : one))
    if (widest.width === 1) return
    widest.width--
  }
}

/** Returns the columns that fit the terminal, and the titles of the dropped columns. */
function chooseColumns<T>(
  rows: T[],
  columns: Column<T>[],
  terminal: number
): { shown: ColumnLayout[]; left: string[] } {
  const whole = columns.map((column) => layOut(rows, column, false))
  if (total(whole, 'width') <= terminal) return { shown: whole, left: [] }
  const shown = columns.map((column) => layOut(rows, column, true))
  const spare = shown.filter((column) => column.spare !== undefined)
  spare.sort((one, other) => (one.spare as number) - (other.spare as number))
  const left: string[] = []
  for (const column of spare) {
    if (total(shown, 'least') <= terminal) break
    shown.splice(shown.indexOf(column), 1)
    left.push(column.title)
  }
  narrow(shown, terminal)
  return { shown, left }
}

function drawTable(columns: ColumnLayout[]): string {
  const wrap = (text: string, { width }: ColumnLayout): string => wrapText(text, width, true).join('\n')
  const table = new Table({
    head: columns.map((column) => wrap(column.title, column)),
    colAligns: columns.map(({ right }) => (right ? 'right' : 'left')),
    style: { head: [], border: [], compact: true }
  })
  const rows = columns[0]?.cells ?? []
  table.push(...rows.map((_, row) => columns.map((column) => wrap(column.cells[row] as string, column))))
  return table.toString()
}

function plainTable(columns: ColumnLayout[]): string {
  const line = (cellOf: (column: ColumnLayout) => string): string =>
    columns
      .map((column) => (column.right ? cellOf(column).padStart(column.width) : cellOf(column).padEnd(column.width)))
      .join('  ')
      .trimEnd()
  const rows = columns[0]?.cells ?? []
  return [line(({ title }) => title), ...rows.map((_, row) => line(({ cells }) => cells[row] as string))].join('\n')
}

/** Formats a table. A terminal gets borders and a fitted width, while a pipe gets complete, aligned plain text. */
export function formatTable<T>(rows: T[], columns: Column<T>[], terminal = terminalWidth()): string {
  if (terminal === null) return plainTable(columns.map((column) => layOut(rows, column, false)))
  const { shown, left } = chooseColumns(rows, columns, terminal)
  if (left.length === 0) return drawTable(shown)
  const note = `Columns that do not fit: ${left.join(', ')}. Widen the terminal, or use a pipe: | less -S`
  return [drawTable(shown), ...wrapText(note, terminal)].join('\n')
}
