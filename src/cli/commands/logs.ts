/** `hp-p2p logs` prints and follows the log files of a node and its contract. It needs no running node. */
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type Command, Option } from 'commander'
import { LOG_FILES, type LogEntry, LogReader, type LogSource, toLogEntry } from '../../base/logs/index.ts'
import { closedError } from '../../base/system/directory-owner.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { contractPaths, LOG_LEVELS, type LogLevel, loadConfig } from '../../config/index.ts'
import { DEFAULT_READS } from '../../config/user-limits.ts'
import { type JsonOption, requireContractDir, wholeNumber } from '../options.ts'
import { formatLogEntry, hasColor } from '../terminal/log.ts'
import { formatJson, printNote } from '../terminal/output.ts'

interface LogsOptions extends JsonOption {
  follow?: boolean
  lines: number
  node?: boolean
  contract?: boolean
  reads?: boolean
  level?: LogLevel
}

type Log = [source: LogSource, reader: LogReader]

const POLL_MS = 200
const LINES_MAX = 1_000_000
/** Only this much of the end of each log is searched for the last lines. */
const SEARCHED_BYTES = 20 * 1024 * 1024

function toEntries(source: LogSource, lines: string[], lowest: LogLevel = 'trace'): LogEntry[] {
  const hidden: unknown[] = LOG_LEVELS.slice(0, LOG_LEVELS.indexOf(lowest))
  return lines.map((line) => toLogEntry(source, line)).filter(({ level }) => !hidden.includes(level))
}

async function print(source: LogSource, entries: LogEntry[], options: LogsOptions): Promise<void> {
  const style = { color: hasColor(process.stdout), date: true }
  const prefix = options.node && !options.contract && !options.reads ? '' : `${source.padEnd(6)} | `
  for (const entry of entries) {
    const line = options.json ? formatJson({ source, ...entry }) : prefix + formatLogEntry(entry, style)
    if (!process.stdout.write(`${line}\n`)) await once(process.stdout, 'drain')
  }
}

async function printLast(readers: Log[], options: LogsOptions): Promise<void> {
  let printed = 0
  for (const [source, reader] of readers) {
    const isFiltered = source === 'node' && options.level !== undefined
    const lines = await reader.last(isFiltered ? LINES_MAX : options.lines, SEARCHED_BYTES)
    const entries = toEntries(source, lines, options.level)
    await print(source, entries.slice(Math.max(0, entries.length - options.lines)), options)
    printed += entries.length
  }
  if (printed === 0 && options.lines > 0) printNote('There are no matching log lines yet.')
}

async function follow(readers: Log[], options: LogsOptions): Promise<never> {
  for (;;) {
    let isIdle = true
    for (const [source, reader] of readers) {
      const lines = await reader.next()
      isIdle &&= lines.length === 0
      await print(source, toEntries(source, lines, options.level), options)
    }
    if (isIdle) await delay(POLL_MS)
  }
}

async function chooseLogs(dir: string, { node, contract, reads }: LogsOptions): Promise<Log[]> {
  const { log, readLogs } = contractPaths(dir)
  const isDefault = !node && !contract && !reads
  const open = (folder: string, source: LogSource): Log => [source, new LogReader(join(folder, LOG_FILES[source]))]
  const folders = contract || isDefault ? [log] : []
  if (reads) {
    // Each runner of reads creates its numbered folder only when it is first needed.
    const { concurrency } = (await loadConfig(dir, { checkFiles: false, needsKey: false })).reads ?? DEFAULT_READS
    const { RUNNERS_PER_READ } = await import('../../users/reads/service/contract-reads.ts')
    for (let slot = 1; slot <= RUNNERS_PER_READ * concurrency; slot++) folders.push(join(readLogs, String(slot)))
  }
  const outputs = folders.flatMap((folder) => [open(folder, 'stdout'), open(folder, 'stderr')])
  return node || isDefault ? [open(log, 'node'), ...outputs] : outputs
}

async function runLogs(dir: string, options: LogsOptions): Promise<void> {
  await requireContractDir(dir)
  const readers = await chooseLogs(dir, options)
  try {
    await printLast(readers, options)
    if (options.follow) await follow(readers, options)
  } catch (error) {
    throw errorCodeOf(error) === 'EACCES' ? await closedError(dir) : error
  } finally {
    for (const [, reader] of readers) await reader.close()
  }
}

export function addLogsCommand(program: Command): void {
  program
    .command('logs <dir>')
    .description('Show the log of a running or stopped node, and the stdout and stderr of its contract.')
    .option('-f, --follow', 'keep printing new lines')
    .option('-n, --lines <n>', 'number of lines to show from the end of each log', wholeNumber(0, LINES_MAX), 20)
    .option('--node', "only the node's log")
    .option('--contract', "only the contract's logs")
    .option('--reads', "only the logs of the contract's read-only runs")
    .addOption(new Option('--level <level>', "hide the node's lines below this level").choices(LOG_LEVELS))
    .option('--json', 'print each entry as a line of JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p logs ./node1 --follow\n  hp-p2p logs --node --level warn')
    .action(runLogs)
}
