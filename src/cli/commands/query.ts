/**
 * `hp-p2p query` shows or exports the contract's data in an agreed state. A running node does the reading itself
 * (src/operator/queries.ts), and ../operator/stored-query.ts does it for a backup or a stopped node. This file prints the
 * rows as they arrive.
 */

import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { statOrNull } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { adminQuery } from '../../operator/admin-api/index.ts'
import {
  type Cell,
  QUERY_SECONDS,
  QueryError,
  type QueryHead,
  type QueryReader,
  type QueryRequest
} from '../../operator/admin-api/query.ts'
import { createExporter, type ExportFormat, textOfCell } from '../../operator/admin-api/query-export.ts'
import { placeDirs } from '../default-dir.ts'
import { CliError, usageError } from '../errors.ts'
import { requireRoomOnStdout } from '../named-file.ts'
import { addIdentityOption, readIdentities } from '../operator/age-options.ts'
import { noteIfCutOff } from '../operator/data-age.ts'
import { orOffline } from '../operator/node-api.ts'
import { findRedirectedSql, readSqlFile } from '../operator/sql-input.ts'
import { isMarkedAsNoNode, requireContractDir, wholeNumber } from '../options.ts'
import { printable, printLine, printNote } from '../terminal/output.ts'
import { formatTable } from '../terminal/table.ts'

const LISTS = ['keys', 'files', 'paths', 'jobs'] as const
const FORMATS = ['csv', 'json', 'jsonl'] as const
/** SQL that begins with a comment. An option has no space before its `=`. */
const COMMENT_FIRST = /^--([^=]*\s|.*\n)/
/** A table is held in memory, and read by a person. */
const TABLE = { rows: 100, cellLength: 1000 }

interface QueryOptions extends Partial<Record<(typeof LISTS)[number] | ExportFormat, boolean>> {
  file?: string
  db?: string
  prefix?: string
  limit?: number
  timeout: number
  identity?: string[]
}

/** Returns whether the limit has left rows out. */
type Ask = (request: QueryRequest, reader: QueryReader) => Promise<boolean>

async function isBackup(source: string): Promise<boolean> {
  if (source === '-' || isMarkedAsNoNode(source)) return true
  const found = await statOrNull(source)
  return found === null ? /\.hpb(\.age)?$/.test(source) : !found.isDirectory()
}

async function write(text: string, nodeDir: string | undefined): Promise<void> {
  await requireRoomOnStdout(Buffer.byteLength(text), nodeDir)
  if (!process.stdout.write(text)) await once(process.stdout, 'drain')
}

async function exportRows(ask: Ask, request: QueryRequest, format: ExportFormat, source: string): Promise<void> {
  const nodeDir = (await isBackup(source)) ? undefined : source
  const exporter = createExporter(format, (text) => write(text, nodeDir))
  const isCut = await ask(request, exporter)
  await exporter.end()
  if (isCut) printNote(`there are more rows than the ${request.limit} of --limit`)
}

function showCell(cell: Cell): string {
  const text = cell === null ? 'NULL' : textOfCell(cell)
  return text.length > TABLE.cellLength ? `${text.slice(0, TABLE.cellLength)}\u2026` : text
}

async function printTable(ask: Ask, request: QueryRequest): Promise<void> {
  let head: QueryHead = { seq: 0, columns: [] }
  const rows: string[][] = []
  const isCut = await ask(
    { ...request, limit: request.limit ?? TABLE.rows },
    {
      head(given) {
        head = given
      },
      rows(given) {
        for (const cells of given) rows.push(cells.map(showCell))
      }
    }
  )
  const columns = head.columns.map((title, index) => ({
    title: printable(title),
    value: (row: string[]) => row[index] as string,
    wraps: true
  }))
  printLine(formatTable(rows, columns))
  const more = isCut ? '; there are more: raise --limit, or export all with --csv or --json' : ''
  printNote(`${formatCount(rows.length, 'row')}, in the state after ledger ${head.seq}${more}`)
}

/** A single word is the source if it names one, or if the options leave no room for SQL. */
function lacksSource([first, second]: string[], options: QueryOptions): boolean {
  if (first === undefined) return true
  const takesSql = options.file === undefined && !LISTS.some((name) => options[name])
  return second === undefined && takesSql && (first === '-' || /\s/.test(first)) && !existsSync(first)
}

async function openSource(source: string, identities: string[]): Promise<Ask> {
  const loadStored = () => import('../operator/stored-query.ts')
  if (await isBackup(source)) return async (...query) => (await loadStored()).queryBackup(source, identities, ...query)
  await requireContractDir(source)
  await noteIfCutOff(source)
  return (...query) =>
    orOffline(
      () => adminQuery(source, ...query),
      async () => (await loadStored()).queryStopped(source, ...query)
    )
}

async function findSql(source: string, given: string | undefined, file: string | undefined) {
  if (given !== undefined && file !== undefined) throw usageError('give the SQL or --file, but not both')
  const path = given === '-' ? given : file
  if (source === '-' && path === '-') throw usageError('standard input can supply the backup or the SQL, but not both')
  if (path !== undefined) return await readSqlFile(path)
  if (given !== undefined && /^\S+\.sql$/i.test(given)) throw usageError(`a file with SQL is given as --file ${given}`)
  return given ?? (source === '-' ? undefined : await findRedirectedSql())
}

async function runQuery(source: string, given: string | undefined, options: QueryOptions) {
  const list = LISTS.find((name) => options[name])
  const { file, db: database, prefix, limit, timeout: seconds } = options
  if (list !== undefined && (given ?? file) !== undefined)
    throw usageError(`--${list} takes no SQL: narrow it with --prefix`)
  const identities = await readIdentities(options, {
    [source === '-' ? 'the backup' : 'the SQL']: [source, given, file].includes('-')
  })
  const ask = await openSource(source, identities)
  const sql = list === undefined ? await findSql(source, given, file) : undefined
  const request = { sql, list, database, prefix, limit, seconds }
  const format = FORMATS.find((name) => options[name])
  const printing = format === undefined ? printTable(ask, request) : exportRows(ask, request, format, source)
  await printing.catch((error: unknown) => {
    throw error instanceof QueryError ? new CliError(printable(error.message)) : error
  })
}

const ABOUT = `
[dir] is the directory of a running or stopped node, or a backup file. The SQL may also come on standard input.
Without SQL, it lists the database's tables. A query sees one agreed state, changes nothing, and delays no ledger.

Example:
  hp-p2p query ./node1 "select * from orders where buyer = 'north'"
  hp-p2p query ./node1 "select * from orders" --csv > orders.csv
  hp-p2p query ./node1 --keys --prefix order/
  hp-p2p query monday.backup --file report.sql`

export function addQueryCommand(program: Command): void {
  const list = (name: (typeof LISTS)[number], description: string) =>
    new Option(`--${name}`, description).conflicts(LISTS.filter((other) => other !== name))
  const query = program
    .command('query [dir] [sql]')
    .description('Read the data of a node or a backup: run SQL, list keys and files, or export them.')
    .addOption(list('keys', 'list the keys and values of ledger.state'))
    .addOption(list('files', 'list the files that users have uploaded'))
    .addOption(list('paths', 'list all files of the state directory'))
    .addOption(list('jobs', 'list the scheduled jobs, with their next times and failures'))
    .option('--file <path>', 'read the SQL from this file, or with - from standard input')
    .option('--prefix <text>', 'only keys, paths, or names of files or jobs with this prefix')
    .option('--db <path>', 'the SQLite file in the state (default: db.sqlite, which is ledger.db)')
    .option(
      '--limit <n>',
      `maximum number of rows (default: ${TABLE.rows} in a table, and all in an export)`,
      wholeNumber(1, 2 ** 48)
    )
    .option(
      '--timeout <seconds>',
      'stop the query after this time',
      wholeNumber(1, QUERY_SECONDS.most),
      QUERY_SECONDS.usual
    )
    .addOption(new Option('--csv', 'print CSV, for a spreadsheet').conflicts(['json', 'jsonl']))
    .addOption(
      new Option('--jsonl', 'print each row as a line of JSON, as `client --lines` takes it').conflicts('json')
    )
  addIdentityOption(query).option('--json', 'print JSON').addHelpText('after', ABOUT).action(runQuery)
  placeDirs(query, () => ({ first: 0, after: null, isMissing: (words) => lacksSource(words, query.opts()) }))
  // Commander would take such SQL for an option, unless a space comes first.
  const parseOptions = query.parseOptions.bind(query)
  query.parseOptions = (words) =>
    parseOptions(
      words.map((word, at) => (COMMENT_FIRST.test(word) && words[at - 1] !== '--prefix' ? ` ${word}` : word))
    )
}
