/**
 * `hp-p2p ledger ls`, `show` and `verify` inspect a node's chain of ledgers (blocks). They ask the running node, or
 * open the store of a stopped one. A report's `milestones` are the ledgers that changed the agreed config.
 */

import { type Command, InvalidArgumentError } from 'commander'
import { statOrNull } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { pause } from '../../base/util/pause.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { orElse } from '../../base/util/thrown.ts'
import { isContractDir } from '../../config/index.ts'
import {
  describeAwaited,
  describeMissingOutputs,
  MISSING_OUTPUTS_ADVICE
} from '../../operator/admin-api/history-words.ts'
import {
  adminPost,
  adminRequest,
  type ContentView,
  DEFAULT_LEDGERS,
  type LedgerRef,
  type LedgerSearch,
  type LedgerSummary,
  type LedgersFound,
  type LedgerView,
  MAX_LEDGERS,
  MAX_SEQ,
  parseLedgerRef,
  type VerifyResult
} from '../../operator/admin-api/index.ts'
import { CliError, usageError } from '../errors.ts'
import { STDIO } from '../named-file.ts'
import { noteIfCutOff } from '../operator/data-age.ts'
import { type OnProgress, withProgress } from '../operator/long-task.ts'
import { readFullNetworkId } from '../operator/network-id.ts'
import { type OfflineLedgers, readLedger, readLedgers } from '../operator/node-api.ts'
import { type RecoveryOption, recoveryOption } from '../operator/recovery-option.ts'
import { isMarkedAsNoNode, type JsonOption, wholeNumber } from '../options.ts'
import { formatFields, printLine, printNote, printValue } from '../terminal/output.ts'
import { readPrefix } from '../terminal/prefix.ts'
import { formatTable } from '../terminal/table.ts'
import {
  addLedgerFileCommands,
  noteUnconfirmed,
  printRecoveries,
  requireRecoveries,
  verifyFile
} from './ledger-file.ts'

/** A busy node may need hours for a history of some years. */
const VERIFY_TIMEOUT_MS = 7 * 24 * 3_600_000
const PROGRESS_POLL_MS = 1000
const SEARCH_TIMEOUT_MS = 120_000

interface ListOptions extends JsonOption {
  from?: number
  count: number
  user?: string
}

async function listOffline(ledgers: OfflineLedgers, options: ListOptions): Promise<LedgerSummary[]> {
  const tip = (await ledgers.ledger('latest'))?.seq ?? 0
  return ledgers.ledgers(options.from ?? Math.max(0, tip - options.count + 1), options.count)
}

export function readUser(text: string): string {
  const digits = readPrefix(text) ?? text.trim().toLowerCase()
  if (/^[0-9a-f]{8,64}$/.test(digits)) return digits
  throw new InvalidArgumentError("It must be a user's public key, or at least its first 8 hex digits.")
}

/** Lists a user's newest ledgers, or those from `from` on. Both lists are ascending. */
async function listOfUser(dir: string, user: string, { from, count }: ListOptions): Promise<LedgerSummary[]> {
  const upwards = from !== undefined
  const collect = async (search: (request: LedgerSearch) => Promise<LedgersFound>) => {
    const rows: LedgerSummary[] = []
    let next: number | null | undefined = upwards ? Math.max(1, from) : undefined
    while (next !== null && rows.length < count) {
      const found: LedgersFound = await search({ user, from: next, upwards, count: count - rows.length })
      rows.push(...found.ledgers)
      next = found.next
    }
    return upwards ? rows : rows.reverse()
  }
  return await readLedgers(
    dir,
    () => collect((request) => adminPost(dir, '/v1/ledgers/search', request, { timeoutMs: SEARCH_TIMEOUT_MS })),
    (ledgers) => collect(ledgers.searchLedgers)
  )
}

async function listAll(dir: string, options: ListOptions): Promise<LedgerSummary[]> {
  const from = options.from === undefined ? '' : `&from=${options.from}`
  const rows = await readLedgers(
    dir,
    () => adminRequest(dir, `/v1/ledgers?count=${options.count}${from}`),
    (ledgers) => listOffline(ledgers, options)
  )
  const gap = findGap(rows, options.from)
  if (gap !== null) printNote(`ledgers ${gap} are no longer kept here: see \`history\` in hp.cfg`)
  for (const [index, { seq }] of rows.entries()) {
    const before = rows[index - 1]?.seq ?? 0
    if (before > 0 && seq > before + 1) printNote(`this node has missed ledgers ${before + 1} to ${seq - 1}`)
  }
  return rows
}

async function runList(dir: string, options: ListOptions): Promise<void> {
  await noteIfCutOff(dir)
  const rows = await (options.user === undefined ? listAll(dir, options) : listOfUser(dir, options.user, options))
  if (options.json) return printValue(rows)
  printLine(
    formatTable(rows, [
      { title: 'seq', value: (row) => String(row.seq), right: true },
      { title: 'hash', value: (row) => row.hash, short: (row) => `${row.hash.slice(0, 12)}\u2026` },
      { title: 'time', value: (row) => formatIso(row.time) },
      { title: 'users', value: (row) => String(row.users), right: true, spare: 4 },
      { title: 'inputs', value: (row) => String(row.inputs), right: true },
      { title: 'bytes', value: (row) => String(row.inputBytes), right: true, spare: 3 },
      { title: 'result', value: (row) => formatOutcome(row) },
      { title: 'support', value: (row) => (row.seq > 0 && row.outcome?.support) || '-', right: true, spare: 2 },
      { title: 'signed', value: (row) => String(row.certificate?.signers ?? '-'), right: true, spare: 1 }
    ])
  )
}

/** A ledger's own `result` is that of the ledger before it, and must not be shown as its outcome. */
function formatOutcome({ seq, outcome }: Pick<LedgerSummary, 'seq' | 'outcome'>): string {
  if (seq === 0) return '-'
  if (outcome === null) return 'pending'
  return outcome.isRepeated ? `${outcome.status}, retried` : outcome.status
}

/** Returns the range of requested ledgers that were pruned. The genesis is never pruned. */
function findGap(rows: LedgerSummary[], from: number | undefined): string | null {
  const next = rows.find(({ seq }) => seq > 0)?.seq
  const first = Math.max(1, from ?? next ?? 1)
  return next === undefined || next <= first ? null : `${first} to ${next - 1}`
}

function formatIso(time: string): string {
  return time.replace('T', ' ').replace('Z', ' UTC')
}

function formatContent(content: ContentView): string {
  const cut = content.isCut ? '…' : ''
  const shown = content.encoding === 'hex' ? `0x${content.preview}` : JSON.stringify(content.preview)
  return `${content.bytes} bytes  ${shown}${cut}`
}

type InputView = LedgerView['userList'][number]['firstInputs'][number]

function formatBatch({ batch }: InputView): string {
  if (batch === undefined) return ''
  const place = batch.requests === 1 ? 'a signed request' : `the first of ${batch.requests} signed requests`
  return `  ${place}, valid until ${formatIso(batch.expiry)}`
}

const formatRest = (count: number, what: string): string[] =>
  count > 0 ? [`and ${formatCount(count, `more ${what}`)}, not shown`] : []

function formatInput(input: InputView): string[] {
  const { listed = [], notListed = 0 } = input.later ?? {}
  const later = [...listed.map(formatContent), ...formatRest(notListed, 'request')]
  return [formatContent(input) + formatBatch(input), ...later.map((line) => `  ${line}`)]
}

function formatUsers(ledger: LedgerView): string[] {
  const lines = ledger.userList.flatMap((user) => [
    `${user.key}  ${formatCount(user.inputs, 'input')}, ${user.inputBytes} bytes`,
    ...[...user.firstInputs.flatMap(formatInput), ...formatRest(user.inputs - user.firstInputs.length, 'input')].map(
      (line) => `  ${line}`
    )
  ])
  return ledger.usersNotListed === 0 ? lines : [...lines, `and ${ledger.usersNotListed} more`]
}

function formatOutputs(outputs: LedgerView['outputs']): string[] {
  if (outputs === null) return ['not stored']
  if (outputs.areDropped) return ['dropped: the inputs took effect, but the nodes did not agree on the outputs']
  const lines = outputs.firstOutputs.map((output) => `${output.user}  ${formatContent(output)}`)
  return outputs.hasMore ? [...lines, 'and more, not shown'] : lines
}

function formatLedger(ledger: LedgerView, networkId: string): string {
  const { result, certificate } = ledger
  const status = result.status === 'state-only' ? 'state-only (the outputs were dropped)' : result.status
  return formatFields([
    ['seq', String(ledger.seq)],
    ['hash', ledger.hash],
    ['previous', ledger.prevHash],
    ['network id', networkId],
    ['time', formatIso(ledger.time)],
    ['result', formatOutcome(ledger)],
    ['result before', `${status}, named in ${ledger.support} proposals`],
    ['state root', result.stateRoot],
    ['outputs root', result.outputsRoot],
    ['config hash', result.configHash],
    ['users hash', ledger.usersHash],
    ['inputs hash', ledger.inputsHash],
    ['users', formatUsers(ledger)],
    ['outputs', formatOutputs(ledger.outputs)],
    ['proposals', ledger.proposals],
    ['round', certificate === null ? '-' : String(certificate.attempt)],
    ['closed by', certificate?.signers.length === 0 ? 'a recovery, without votes' : (certificate?.votes ?? '-')],
    ['signed by', certificate === null ? [] : certificate.signers]
  ])
}

function readRef(text: string): LedgerRef | null {
  return orElse(() => parseLedgerRef(readPrefix(text) ?? text), null)
}

/** The ledger and the directory may come in either order, because neither can be mistaken for the other. */
async function sortArguments(first: string, second: string): Promise<{ ref: LedgerRef; dir: string }> {
  const firstRef = readRef(first)
  const secondRef = readRef(second)
  if (secondRef !== null && (firstRef === null || (await isContractDir(first)))) return { ref: secondRef, dir: first }
  if (firstRef !== null) return { ref: firstRef, dir: second }
  const wrong = (await isContractDir(first)) ? second : first
  throw usageError(
    `"${wrong}" is not a ledger: give its number, its hash, a hash prefix of at least 6 digits, or "latest"`
  )
}

async function runShow(first: string, second: string, options: JsonOption): Promise<void> {
  const { ref, dir } = await sortArguments(first, second)
  await noteIfCutOff(dir)
  const ledger = await readLedger(dir, ref)
  if (ledger === null)
    throw new CliError(
      `there is no ledger ${ref} in ${dir}: \`hp-p2p ledger ls ${shellWord(dir)}\` lists the stored ledgers`
    )
  if (options.json) return printValue(ledger)
  printLine(formatLedger(ledger, await readFullNetworkId(dir, ledger.networkId)))
}

/** A node that cannot tell its progress verifies all the same. */
async function followVerify(dir: string, onProgress: OnProgress, signal: AbortSignal): Promise<void> {
  for (await pause(PROGRESS_POLL_MS, signal); !signal.aborted; await pause(PROGRESS_POLL_MS, signal)) {
    const progress = await adminRequest(dir, '/v1/verify/progress').catch(() => null)
    if (progress?.seq && !signal.aborted) onProgress(progress.seq, progress.lastSeq)
  }
}

async function verifyOnline(dir: string, onProgress: OnProgress): Promise<VerifyResult> {
  const ended = new AbortController()
  void followVerify(dir, onProgress, ended.signal)
  try {
    return await adminRequest(dir, '/v1/verify', { timeoutMs: VERIFY_TIMEOUT_MS })
  } finally {
    ended.abort()
  }
}

function describeVerified(result: VerifyResult): string {
  const { checked, firstSeq, milestones, earlier = [] } = result
  const ranges = earlier.map(({ first, last }) => `${first} to ${last}`).join(' and ')
  const pruned =
    firstSeq > 1 && result.awaitedBefore === undefined ? `; ledgers before ${firstSeq} are no longer kept here` : ''
  const older =
    ranges === '' ? pruned : `; they begin with ${firstSeq}, and before a gap, ledgers ${ranges} are sound too`
  return `${checked} ledgers are sound: hashes, links and certificates; ${formatCount(milestones, 'change')} of the config${older}`
}

async function runVerify(dir: string, options: JsonOption & RecoveryOption): Promise<void> {
  const isFile = dir === STDIO || isMarkedAsNoNode(dir) || (await statOrNull(dir))?.isFile()
  if (isFile) return await verifyFile(dir, options)
  const shown = { ...options, isLogged: true }
  const result = await readLedgers(
    dir,
    () => withProgress(shown, (onProgress) => verifyOnline(dir, onProgress)),
    (ledgers) => withProgress(shown, ledgers.verify),
    options.recovery
  )
  if (result.ok) {
    requireRecoveries(options, result.recoveries)
    noteUnconfirmed(result.firstSeq, result.firstSeq + result.checked - 1)
  }
  if (options.json) printValue(result)
  else if (result.ok) {
    printLine(describeVerified(result))
    if (result.awaitedBefore !== undefined) printLine(`Missing here: ${describeAwaited(result.awaitedBefore)}.`)
    if (result.incomplete !== undefined) {
      const missing = describeMissingOutputs(result.incomplete)
      printLine(
        `Missing here: ${missing}. A running node fetches them from its peers. If none has them, ${MISSING_OUTPUTS_ADVICE}.`
      )
    }
    printRecoveries(result.recoveries)
  }
  if (!result.ok)
    throw new CliError(
      `${result.checked} ledgers are sound, then ledger ${result.problem?.seq}: ${result.problem?.what}`
    )
}

export function addLedgerCommands(program: Command): void {
  const ledger = program
    .command('ledger')
    .description('Inspect the ledgers of a running or stopped node.')
    .addHelpText('after', '\nExample:\n  hp-p2p ledger ls ./node1')
  ledger
    .command('ls <dir>')
    .description('List the newest ledgers, or the ledgers from a given number on.')
    .option('--from <seq>', 'first ledger to show', wholeNumber(0, MAX_SEQ))
    .option('--count <n>', 'how many', wholeNumber(1, MAX_LEDGERS), DEFAULT_LEDGERS)
    .option('--user <key>', 'only ledgers with inputs of this user; 8 digits of the key are enough', readUser)
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p ledger ls ./node1 --from 0 --count 5')
    .action(runList)
  ledger
    .command('show')
    .argument('<seq or hash>', 'the ledger: its number, its hash or "latest"', (text) => text.trim())
    .argument('<dir>', 'the node directory')
    .description('Show one ledger with its users, inputs and certificate.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p ledger show latest ./node1')
    .action(runShow)
  ledger
    .command('verify')
    .argument('<dir>', 'the node directory, or a file from `ledger export`')
    .description('Check the whole chain: hashes, links and certificates.')
    .addOption(recoveryOption())
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p ledger verify ./node1')
    .action(runVerify)
  addLedgerFileCommands(ledger)
}
