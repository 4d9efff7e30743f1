/**
 * Builds the node's logger. pino produces JSON lines, which go to log/node.log with rotation, and to stdout as text for
 * a terminal, with syslog priorities for systemd's journal, or unchanged for a pipe.
 */
import { existsSync, fstatSync, statSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { type DestinationStream, type Level, type Logger, multistream, pino } from 'pino'
import { LOG_FILES, type LogEntry, parseLogLine } from '../../base/logs/index.ts'
import { pidPath } from '../../base/system/directory-lock.ts'
import { printableJson } from '../../base/util/printable-json.ts'
import { contractPaths, LOG_LEVELS, type LogLevel, type NodeConfig } from '../../config/index.ts'
import { LogFile } from '../../contract/log-files.ts'
import { printable } from './output.ts'
import { queueOf } from './output-queue.ts'

export const LOG_FORMATS = ['auto', 'text', 'json'] as const
export type LogFormat = (typeof LOG_FORMATS)[number]

const COLORS: Record<string, number> = { trace: 90, debug: 90, info: 32, warn: 33, error: 31, fatal: 31 }
/** The priorities of syslog, which the journal reads from the start of a line. */
const PRIORITIES: Record<string, number> = { trace: 7, debug: 7, info: 6, warn: 4, error: 3, fatal: 2 }

const DROPPED = 'Log lines were dropped: nobody read them.'
const FILE_BYTES = 10 * 1024 * 1024
const FILES = 2

export const hasColor = (out: NodeJS.WriteStream): boolean => out.isTTY === true && process.env.NO_COLOR === undefined

/** Formats an entry for people, with the local time. */
export function formatLogEntry({ timeMs, level, text }: LogEntry, style: { color: boolean; date: boolean }): string {
  if (timeMs === null || level === null) return printable(text)
  const time = new Date(timeMs)
  const day = [time.getFullYear(), time.getMonth() + 1, time.getDate()].map((part) => String(part).padStart(2, '0'))
  const name = style.color ? `\x1b[${COLORS[level] ?? 0}m${level.padEnd(5)}\x1b[0m` : level.padEnd(5)
  return `${style.date ? `${day.join('-')} ` : ''}${time.toTimeString().slice(0, 8)} ${name} ${printable(text)}`
}

/** One line of a JSON log for people: time, level, part, message, fields. */
export function formatLogLine(json: string): string {
  return formatLogEntry(parseLogLine(json), { color: false, date: false })
}

/** The journal adds the time itself. */
function formatForJournal(json: string): string {
  const { level, text } = parseLogLine(json)
  return `<${PRIORITIES[level ?? 'info']}>${printable(text)}\n`
}

/** Identifies a file as systemd does in JOURNAL_STREAM. Returns null if it cannot be examined. */
function fileId(file: string | NodeJS.WriteStream): string | null {
  try {
    const { dev, ino } = typeof file === 'string' ? statSync(file) : fstatSync((file as typeof process.stdout).fd)
    return `${dev}:${ino}`
  } catch {
    return null
  }
}

function chooseFormatter(out: NodeJS.WriteStream, format: LogFormat): (json: string) => string {
  // Children of a service inherit the variable, even when their output goes elsewhere.
  if (format !== 'json' && fileId(out) === process.env.JOURNAL_STREAM) return formatForJournal
  if (format === 'json' || (format === 'auto' && !out.isTTY)) return (json) => json
  const style = { color: hasColor(out), date: !out.isTTY }
  return (json) => `${formatLogEntry(parseLogLine(json), style)}\n`
}

function toStream(out: NodeJS.WriteStream, format: LogFormat): DestinationStream {
  const formatter = chooseFormatter(out, format)
  // Other commands exit when their pipe closes, but a node must keep running.
  out.removeAllListeners('error').on('error', () => {})
  const queue = queueOf(out)
  if (queue !== undefined)
    queue.describeLoss = (dropped) =>
      formatter(`${JSON.stringify({ level: 40, time: Date.now(), dropped, msg: DROPPED })}\n`)
  return { write: (line) => void out.write(formatter(line)) }
}

export interface NodeLogFile {
  write(data: string | Uint8Array): void
  close(): void
}

/** Appends to a node's log/node.log, and rotates it. Write errors are ignored. */
export function openNodeLog(dir: string): NodeLogFile {
  const paths = contractPaths(dir)
  let file: LogFile | undefined
  const write = (data: string | Uint8Array): void => {
    // Opening the log would bring back a directory that was removed or moved. The loss of hp.cfg alone must be logged.
    if (!existsSync(paths.config) && !existsSync(pidPath(dir))) return
    try {
      file ??= new LogFile(paths.log, LOG_FILES.node, FILE_BYTES, FILES)
      writeSync(file.open(), Buffer.from(data))
    } catch {
      // A full disk must not crash this process here. The node reports a full disk itself.
    }
  }
  return { write, close: () => file?.close() }
}

/** The lines quote peers and contracts. Those in a file are escaped too, because `tail` shows them on a terminal. */
function logTo(level: LogLevel, stream: DestinationStream): Logger {
  return pino({ level, base: undefined, hooks: { streamWrite: printableJson } }, stream)
}

/** Logs readable lines to a terminal or the journal, and JSON lines otherwise. */
export function createLogger(level: LogLevel, out: NodeJS.WriteStream, format: LogFormat = 'auto'): Logger {
  return logTo(level, toStream(out, format))
}

export interface NodeLogOptions {
  loglevel?: LogLevel | undefined
  logformat?: LogFormat | undefined
  /** False keeps the node from writing log/node.log. */
  logfile?: boolean | undefined
}

/** Logs to stdout and to log/node.log. A quieter `loglevel` than the configured one applies only to stdout. */
export function createNodeLogger(config: NodeConfig, options: NodeLogOptions): Logger {
  const { loglevel = config.logLevel, logformat = 'auto', logfile = true } = options
  const { stdout } = process
  if (!logfile) return createLogger(loglevel, stdout, logformat)
  const path = join(contractPaths(config.dir).log, LOG_FILES.node)
  const stdoutId = fileId(stdout)
  if (stdoutId !== null && stdoutId === fileId(path)) {
    // stdout is redirected to the log, and stays with the old file when that is rotated.
    const out = toStream(stdout, logformat)
    const file = openNodeLog(config.dir)
    const write = (line: string): void => (fileId(path) === stdoutId ? out : file).write(line)
    return logTo(loglevel, { write })
  }
  const level = LOG_LEVELS.find((each) => each === loglevel || each === config.logLevel) as Level
  const streams = [
    { level: loglevel as Level, stream: toStream(stdout, logformat) },
    { level, stream: openNodeLog(config.dir) }
  ]
  return logTo(level, multistream(streams))
}
