/** Turns a line of the node's JSON log (pino) into compact text for `hp-p2p logs` and the web console. */

import { tryParseJson } from '../util/json.ts'
import type { LogSource } from './reader.ts'

const LEVELS: Record<number, string> = { 10: 'trace', 20: 'debug', 30: 'info', 40: 'warn', 50: 'error', 60: 'fatal' }
const OWN_FIELDS = new Set(['level', 'time', 'pid', 'hostname', 'msg', 'part', 'event', 'err'])

export interface LogEntry {
  /** Plain text, such as a contract's output, has no level, and a time only where timed.ts has found it. */
  timeMs: number | null
  level: string | null
  /** The part, the message and the fields. Control characters are not escaped. */
  text: string
}

function formatField(name: string, value: unknown): string {
  if (typeof value === 'number') return `${name}=${Number(value.toFixed(2))}`
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? '')
  const short = /^[0-9a-f]{64}$/.test(text) ? `${text.slice(0, 10)}…` : text
  return `${name}=${short.includes(' ') && typeof value === 'string' ? JSON.stringify(short) : short}`
}

/** A line that is no JSON has no fields, such as the half line of a node that was killed. */
export function parseLogFields(line: string): Record<string, unknown> {
  return (tryParseJson(line) ?? {}) as Record<string, unknown>
}

/** Parses a JSON line of the node's log. Any other line is kept as plain text. */
export function parseLogLine(line: string): LogEntry {
  const entry = parseLogFields(line)
  const { level, time, part, msg } = entry
  if (typeof level !== 'number' || typeof time !== 'number' || Number.isNaN(new Date(time).getTime())) {
    return { timeMs: null, level: null, text: line.trimEnd() }
  }
  const isRepeated = (value: unknown) =>
    typeof value === 'string' && typeof msg === 'string' && msg.endsWith(`: ${value}`)
  const fields = Object.entries(entry)
    .filter(([field, value]) => !OWN_FIELDS.has(field) && !isRepeated(value))
    .map(([field, value]) => formatField(field, value))
  const error = entry.err as { message?: unknown } | undefined
  if (typeof error?.message === 'string') fields.push(`(${error.message.split('\n')[0]})`)
  const message = `${typeof part === 'string' ? `${part}: ` : ''}${typeof msg === 'string' ? msg : ''}`
  const text = fields.length > 0 ? `${message}  ${fields.join(' ')}` : message
  return { timeMs: time, level: LEVELS[level] ?? String(level), text }
}

/** A contract's lines are never parsed, so they cannot pass for the node's. */
export function toLogEntry(source: LogSource, text: string): LogEntry {
  return source === 'node' ? parseLogLine(text) : { timeMs: null, level: null, text }
}
