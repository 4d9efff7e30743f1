/**
 * `hp-p2p query` shows or exports the contract's data, as the running node has it in its agreed state. The node does the
 * reading (src/operator/queries.ts), and this file prints the rows as they arrive.
 */
import { once } from 'node:events'
import { type Command, Option } from 'commander'
import { AdminError, adminQuery } from '../../admin/index.js'
import { type Cell, QUERY_SECONDS, QueryError, type QueryHead, type QueryRequest } from '../../admin/query.js'
import { createExporter, type ExportFormat, textOfCell } from '../../admin/query-export.js'
import { formatCount } from '../../base/format.js'
import { isContractDir } from '../../config/index.js'
import { defaultDir } from '../default-dir.js'
import { CliError, usageError } from '../errors.js'
import { requireContractDir, wholeNumber } from '../options.js'
import { printable, printLine, printNote } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'

const LISTS = ['keys', 'files', 'paths'] as const
/** A table is held in memory, and read by a person. */
const TABLE = { rows: 100, cellLength: 1000 }

interface QueryOptions extends Partial<Record<(typeof LISTS)[number] | ExportFormat, boolean>> {
  db?: string
  prefix?: string
  limit?: number
  timeout: number
}

async function write(text: string): Promise<void> {
  if (!process.stdout.write(text)) await once(process.stdout, 'drain')
}

async function exportRows(dir: string, request: QueryRequest, format: ExportFormat): Promise<void> {
  const exporter = createExporter(format, write)
  const isCut = await adminQuery(dir, request, exporter)
  await exporter.end()
  if (isCut) printNote(`there are more rows than the ${request.limit} of --limit`)
}

function showCell(cell: Cell): string {
  const text = cell === null ? 'NULL' : textOfCell(cell)
  return text.length > TABLE.cellLength ? `${text.slice(0, TABLE.cellLength)}\u2026` : text
}

async function printTable(dir: string, request: QueryRequest): Promise<void> {
  let head: QueryHead = { seq: 0, columns: [] }
  const rows: string[][] = []
  const isCut = await adminQuery(
    dir,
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

/** A single word is the directory if it names one, or if a list leaves no room for SQL. */
async function sortWords(words: (string | undefined)[], isList: boolean, command: Command) {
  const [first, second] = words
  if (first !== undefined && (second !== undefined || isList || !/\s/.test(first) || (await isContractDir(first))))
    return { dir: first, sql: second }
  return { dir: defaultDir(command), sql: first }
}

async function runQuery(
  first: string | undefined,
  second: string | undefined,
  options: QueryOptions,
  command: Command
) {
  const list = LISTS.find((name) => options[name])
  const { dir, sql } = await sortWords([first, second], list !== undefined, command)
  if (list !== undefined && sql !== undefined) throw usageError(`--${list} takes no SQL: narrow it with --prefix`)
  await requireContractDir(dir)
  const { db: database, prefix, limit, timeout: seconds } = options
  const request = { sql, list, database, prefix, limit, seconds }
  const format = (['csv', 'json'] as const).find((name) => options[name])
  await (format === undefined ? printTable(dir, request) : exportRows(dir, request, format)).catch((error: unknown) => {
    if (error instanceof AdminError && error.code === 'not-found')
      throw new CliError('the running node is of an older release, which answers no queries: restart it with this one')
    throw error instanceof QueryError ? new CliError(printable(error.message)) : error
  })
}

const ABOUT = `
Without SQL, it lists the database's tables. A query sees one agreed state, changes nothing, and delays no ledger.

Example:
  hp-p2p query ./node1 "select * from orders where buyer = 'north'"
  hp-p2p query ./node1 "select * from orders" --csv > orders.csv
  hp-p2p query ./node1 --keys --prefix order/`

export function addQueryCommand(program: Command): void {
  const list = (name: (typeof LISTS)[number], description: string) =>
    new Option(`--${name}`, description).conflicts(LISTS.filter((other) => other !== name))
  program
    .command('query [dir] [sql]')
    .description('Read the data of a running node: run SQL, list keys and files, or export them.')
    .addOption(list('keys', 'list the keys and values of ledger.state'))
    .addOption(list('files', 'list the files that users have uploaded'))
    .addOption(list('paths', 'list all files of the state directory'))
    .option('--prefix <text>', 'only keys, names of files or paths that begin so')
    .option('--db <path>', 'the SQLite file in the state (default: db.sqlite, which is ledger.db)')
    .option(
      '--limit <n>',
      `the most rows (default: ${TABLE.rows} in a table, and all in an export)`,
      wholeNumber(1, 2 ** 48)
    )
    .option(
      '--timeout <seconds>',
      'stop the query after this time',
      wholeNumber(1, QUERY_SECONDS.most),
      QUERY_SECONDS.usual
    )
    .addOption(new Option('--csv', 'print CSV, for a spreadsheet').conflicts('json'))
    .option('--json', 'print JSON')
    .addHelpText('after', ABOUT)
    .action(runQuery)
}
