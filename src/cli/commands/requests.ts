/** `hp-p2p requests` lists what users have asked and got: on a running or stopped node, or in a file of `ledger export`. */
import { type Command, InvalidArgumentError } from 'commander'
import { statOrNull } from '../../base/util/files.ts'
import { formatBytes, formatCount } from '../../base/util/format.ts'
import { describeAwaited } from '../../operator/admin-api/history-words.ts'
import { adminPost, MAX_SEQ } from '../../operator/admin-api/index.ts'
import {
  OUTCOME_WORDS,
  REQUESTS_LISTED,
  type RequestRow,
  type RequestSearch,
  type RequestsFound,
  type RequestText
} from '../../operator/admin-api/request-list.ts'
import { STDIO, withInputFile } from '../named-file.ts'
import { noteIfCutOff } from '../operator/data-age.ts'
import { runLongTask } from '../operator/long-task.ts'
import { readLedgers } from '../operator/node-api.ts'
import { runsOldRelease } from '../operator/old-node.ts'
import { type RecoveryOption, recoveryOption } from '../operator/recovery-option.ts'
import { type JsonOption, wholeNumber } from '../options.ts'
import { formatRange, formatTime, printable, printLine, printNote, printValue } from '../terminal/output.ts'
import { readUser } from './ledger.ts'
import { requireRecoveries } from './ledger-file.ts'

interface RequestsOptions extends JsonOption, RecoveryOption {
  user?: string
  failed?: boolean
  search?: string
  to?: number
  count: number
}

interface Listed {
  /** Newest first. */
  requests: RequestRow[]
  hasMore: boolean
}

const SEARCH_TIMEOUT_MS = 120_000
const COUNT_MAX = 1_000_000
/** A node of release 0.12 refuses to list more at a time. */
const OLD_NODE_MOST = 100
const SHOWN_LENGTH = 1000

function searchOf({ user, failed, search, to, count }: RequestsOptions): RequestSearch {
  return { user, failed, text: search, from: to === undefined ? undefined : { ledger: to }, count }
}

async function listOfNode(dir: string, options: RequestsOptions): Promise<Listed> {
  const collect = async (find: (search: RequestSearch) => Promise<RequestsFound>, isOld = false): Promise<Listed> => {
    const search = searchOf(options)
    const requests: RequestRow[] = []
    let from: RequestsFound['next'] | undefined = search.from
    while (from !== null && requests.length < options.count) {
      const count = Math.min(isOld ? OLD_NODE_MOST : REQUESTS_LISTED.most, options.count - requests.length)
      const found: RequestsFound = await find({ ...search, from, count })
      requests.push(...found.requests)
      from = found.next
      if (found.awaitedBefore) printNote(`note: the list lacks ${describeAwaited(found.awaitedBefore)}`)
    }
    return { requests, hasMore: from !== null }
  }
  const ask = (search: RequestSearch) =>
    adminPost(dir, '/v1/ledgers/requests', search, { timeoutMs: SEARCH_TIMEOUT_MS })
  return await readLedgers(
    dir,
    async () => collect(ask, options.count > OLD_NODE_MOST && (await runsOldRelease(dir))),
    (ledgers) => collect(ledgers.searchRequests),
    options.recovery
  )
}

async function listOfFile(file: string, options: RequestsOptions): Promise<Listed> {
  const { searchExportedRequests } = await import('../../operator/requests/search.ts')
  const recoveries = new Set(options.recovery)
  const { report, ...listed } = await withInputFile(file, (source) =>
    runLongTask(options, (task) => searchExportedRequests(source, searchOf(options), { ...task, recoveries }))
  )
  requireRecoveries(options, report.recoveries)
  printNote(`the file is sound: ledgers ${formatRange(report.first, report.last)} of network ${report.fullNetworkId}`)
  return listed
}

/** Each further line is indented, so that a user's text cannot pass for another request or another field. */
function formatText(label: string, sent: RequestText): string {
  const { text, bytes, isCut } = sent.decoded ?? sent
  const rest = isCut || text.length > SHOWN_LENGTH ? `… (${formatBytes(bytes)})` : ''
  const lines = text.slice(0, SHOWN_LENGTH).split(/\r?\n/).map(printable)
  return `  ${label.padEnd(8)}${lines.join(`\n${' '.repeat(10)}`)}${rest}`
}

function formatRow(row: RequestRow): string {
  const { time, ledger, user, isSigned, call, outcome, answer, logged, linesNotListed } = row
  const when = Number.isNaN(Date.parse(time)) ? time : formatTime(Date.parse(time))
  const name = row.integration === undefined ? '' : ` (integration ${row.integration})`
  const lines = [
    `${when}  ledger ${ledger}  user ${user}${name}${isSigned ? '' : ' (unsigned)'}`,
    formatText('call', call)
  ]
  if (answer !== null) lines.push(formatText(outcome === 'error' ? 'error' : 'answer', answer))
  else lines.push(`  ${outcome.padEnd(8)}${outcome === 'ok' ? 'There is no answer.' : OUTCOME_WORDS[outcome]}`)
  if (row.isAnswerShared) lines.push("  note    That is the answer to several of this user's messages together.")
  if (linesNotListed > 0) lines.push(`  note    ${formatCount(linesNotListed, 'earlier line')} of the log left out.`)
  for (const { text, isShared } of logged) lines.push(`  ${isShared ? 'log?' : 'log '}    ${printable(text)}`)
  return lines.join('\n')
}

async function runRequests(source: string, options: RequestsOptions): Promise<void> {
  const isFile = source === STDIO || (await statOrNull(source))?.isFile()
  if (!isFile) await noteIfCutOff(source)
  const { requests, hasMore } = await (isFile ? listOfFile : listOfNode)(source, options)
  requests.reverse()
  if (hasMore) printNote('there may be older requests: --count or --to shows them')
  if (options.json) return printValue(requests)
  if (requests.length === 0) printNote("There are no matching requests in this node's ledgers.")
  for (const row of requests) printLine(`${formatRow(row)}\n`)
  if (requests.some(({ logged }) => logged.some(({ isShared }) => isShared)))
    printNote('A line marked "log?" may belong to another request or a job of the same ledger.')
}

function readSearch(text: string): string {
  if (text.length === 0 || text.length > 1000) throw new InvalidArgumentError('It must have 1 to 1000 characters.')
  return text
}

export function addRequestsCommand(program: Command): void {
  program
    .command('requests')
    .argument('<dir>', 'the node directory, or a file from `ledger export`')
    .description("List users' requests, with their answers or errors and what the contract has logged.")
    .option('--user <key>', 'only those of this user; 8 digits of the key are enough', readUser)
    .option('--failed', 'only those that got an error, or whose execution failed')
    .option('--search <text>', 'only those with these words in the time, call, answer or log', readSearch)
    .option('--to <seq>', 'the newest ledger to look at', wholeNumber(1, MAX_SEQ))
    .option('--count <n>', 'number of recent requests to show', wholeNumber(1, COUNT_MAX), REQUESTS_LISTED.usual)
    .addOption(recoveryOption())
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      '\nExample:\n  hp-p2p requests ./node1 --failed\n  hp-p2p requests ./ledgers.hpl --count 1000'
    )
    .action(runRequests)
}
