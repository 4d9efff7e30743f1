/**
 * Printing and formatting for all commands. Results go to stdout and notes to stderr. Text from peers, users or
 * contracts must pass through `printable`, so that it cannot send control sequences to the terminal.
 */
import { printableJson } from '../../base/util/printable-json.ts'
import { toJsonLine } from '../../sdk/node/exact-json.ts'
import { terminalWidth, wrapText } from './terminal.ts'

/** All but the tab. Besides line breaks, the ranges hold those that make a terminal show a line in another order. */
const CONTROLS = /(?!\t)[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu

export type Field = [name: string, value: string | string[]]

/** All JSON that a command prints is made here. Without `indent`, it is one line. */
export function formatJson(value: unknown, indent?: number): string {
  return printableJson(indent === undefined ? toJsonLine(value) : (JSON.stringify(value, null, indent) ?? 'null'))
}

export function printValue(value: unknown): void {
  printLine(formatJson(value, 2))
}

export function printLine(text = ''): void {
  process.stdout.write(`${text}\n`)
}

/** Prints to stderr, so that notes never mix with the output that a script reads. */
export function printNote(text: string): void {
  process.stderr.write(`${text}\n`)
}

/** Escapes control characters, with which untrusted text could steer the terminal. */
export function printable(text: string): string {
  return text.replace(CONTROLS, (control) => `\\x${control.charCodeAt(0).toString(16).padStart(2, '0')}`)
}

/** Escapes control characters, but keeps line breaks. */
export function printableLines(text: string): string {
  return text.split('\n').map(printable).join('\n')
}

/** Formats names and values as two aligned columns. In a terminal, long values wrap within their column. */
export function formatFields(fields: Field[], terminal = terminalWidth()): string {
  const width = Math.max(...fields.map(([name]) => name.length))
  const wrap = (line: string): string[] => (terminal === null ? [line] : wrapText(line, terminal - width - 2))
  return fields
    .flatMap(([name, value]) => {
      const values = Array.isArray(value) ? (value.length === 0 ? ['-'] : value) : [value]
      const lines = values.flatMap((line) => wrap(printable(line)))
      return lines.map((line, index) => `${(index === 0 ? name : '').padEnd(width)}  ${line}`.trimEnd())
    })
    .join('\n')
}

export function formatRange(first: number, last: number): string {
  return first > last ? 'none' : `${first} to ${last}`
}

export function formatYesNo(value: boolean | null): string {
  if (value === null) return '-'
  return value ? 'yes' : 'no'
}

export function printFields(fields: Field[]): void {
  printLine(formatFields(fields))
}

export function formatTime(timeMs: number | null): string {
  return timeMs === null ? '-' : new Date(timeMs).toISOString().replace('T', ' ').replace('Z', ' UTC')
}

export function formatMs(ms: number | null): string {
  return ms === null ? '-' : `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`
}
