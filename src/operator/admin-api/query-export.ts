/**
 * Writes the rows of a query as CSV or JSON, for the command and for the console's page. Users wrote the text in them,
 * and the file will be opened in a spreadsheet or printed in a terminal, neither of which may act on that text.
 * JSON keeps every value exactly. CSV has no escapes of its own, so it alters the text that would be dangerous.
 */
import { printableJson } from '../../base/util/printable-json.ts'
import type { Cell, QueryReader } from './query.ts'

export type ExportFormat = 'csv' | 'json' | 'jsonl'

/** Without this mark, Excel reads the file in a legacy encoding. */
const BYTE_ORDER_MARK = '\ufeff'
/** All that steers a terminal or reorders a line. Tabs and line ends stay. */
const CONTROLS = /(?![\t\n]|\r\n)[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu
/**
 * The start of a formula, also in full-width signs, wherever a spreadsheet may begin a cell. One that splits at
 * semicolons or tabs, as in much of Europe, overlooks our quotes, and begins cells in the middle of a text.
 * The spaces and quotes before it are one class, because a repeated alternative overflows the stack on a long text.
 */
const FORMULA =
  /(^|[;\t\n])(?=["\r \u00a0\u1680\u2000-\u200a\u202f\u205f\u3000\ufeff]*[=+\-@\uff1d\uff0b\uff0d\uff20])/g
/** Money is usually kept or formatted as such text. A spreadsheet reads it as the number, and it can call nothing. */
const NEGATIVE_NUMBER = /^-(\d[\d.,]*|[.,]\d+)(e[+-]?\d+)?$/i

/** A cell as plain text, which is not yet safe to print. */
export function textOfCell(cell: Exclude<Cell, null>): string {
  if (typeof cell !== 'object') return String(cell)
  return 'json' in cell ? cell.json : `0x${cell.hex}`
}

const isNumber = (cell: Cell): boolean =>
  typeof cell === 'number' || (typeof cell === 'object' && cell !== null && 'json' in cell && /^-?\d/.test(cell.json))

/** Null is an empty field, and text is always quoted, so the two stay apart. */
function toCsvField(cell: Cell): string {
  if (cell === null) return ''
  if (isNumber(cell)) return textOfCell(cell)
  if (typeof cell === 'string' && NEGATIVE_NUMBER.test(cell)) return `"${cell}"`
  const text = textOfCell(cell)
    .replace(CONTROLS, (control) => `\\x${control.charCodeAt(0).toString(16).padStart(2, '0')}`)
    .replace(FORMULA, "$1'")
  return `"${text.replaceAll('"', '""')}"`
}

const toCsvLine = (cells: Cell[]): string => `${cells.map(toCsvField).join()}\r\n`

const toJsonValue = (cell: Cell): string =>
  typeof cell === 'object' && cell !== null && 'json' in cell ? cell.json : JSON.stringify(cell)

/** A join may give two columns one name, and an object would keep only one of them. */
export function distinctNames(columns: string[]): string[] {
  const taken = new Set<string>()
  return columns.map((column) => {
    let name = column
    for (let count = 2; taken.has(name); count++) name = `${column}:${count}`
    taken.add(name)
    return name
  })
}

type Write = (text: string) => void | Promise<void>

/** Call `end` only after a complete answer, so that a failed export is no valid JSON. */
export interface Exporter extends QueryReader {
  end(): void | Promise<void>
}

export function createExporter(format: ExportFormat, write: Write): Exporter {
  if (format !== 'csv') return createJsonExporter(write, format === 'json')
  return {
    head: ({ columns }) => write(BYTE_ORDER_MARK + toCsvLine(columns)),
    rows: (rows) => write(rows.map(toCsvLine).join('')),
    end: () => {}
  }
}

/** Writes an object for each row, on a line of its own. */
function createJsonExporter(write: Write, isArray: boolean): Exporter {
  let keys: string[] = []
  let separator = '\n'
  const format = (cells: Cell[]): string =>
    printableJson(`{${cells.map((cell, index) => `${keys[index]}:${toJsonValue(cell)}`).join()}}`)
  return {
    head({ columns }) {
      keys = distinctNames(columns).map((name) => JSON.stringify(name))
      if (isArray) return write('[')
    },
    rows(rows) {
      if (!isArray) return write(`${rows.map(format).join('\n')}\n`)
      const text = separator + rows.map(format).join(',\n')
      separator = ',\n'
      return write(text)
    },
    end: () => (isArray ? write('\n]\n') : undefined)
  }
}
