/**
 * `hp-p2p verify` checks receipts offline. A receipt proves, by the validators' signatures, that a network ran a signed
 * request and agreed on its answer. The client library does the checking. This file prints what is proven, and escapes
 * the users' text so that it cannot imitate the report.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { toReceiptBytes } from '../../base/codec/receipts/receipt.ts'
import { formatCount } from '../../base/util/format.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { type Proven, ReceiptError, verifyReceipt } from '../../client/receipts/verify.ts'
import { CliError, EXIT, lostOutput, usageError } from '../errors.ts'
import { describeFile, readNamedText } from '../named-file.ts'
import { collectNumberedRecovery } from '../operator/recovery-option.ts'
import { type JsonOption, readAnyNetworkId } from '../options.ts'
import { formatFields, formatJson, formatTime, printLine, printValue } from '../terminal/output.ts'
import { readHex32 } from '../terminal/pasted.ts'
import { EXIT_CODES_HELP, exitCodeOf, type Verdict } from '../user/verdicts.ts'
import { FILE_BYTES_MAX, findReceipts } from './saved-receipts.ts'
import { isEvidence, reportEvidence } from './verify-evidence.ts'

interface Options extends JsonOption {
  network?: string
  recovery?: string[]
  validators?: string[]
  page?: boolean
  evidence?: boolean
}

/** A longer request or answer is shown in full only with --json. */
const SHOWN_CHARS_MAX = 2000

/** Invisible characters, and padding with which a line that the terminal wraps could look like a further field. */
const UNSEEN = /\p{Cf}|[^\S ]|(?<= {2}) /gu

const HELP = `
It does not contact a node. A file that proves nothing leaves its requests in doubt.
${EXIT_CODES_HELP}

Example:
  hp-p2p verify receipt.json --network 5c1f…
  hp-p2p verify --page > check-receipt.html`

function readId(text: string): string {
  const id = readHex32(text)
  if (id === null) throw new InvalidArgumentError('It must be 64 hex digits.')
  return id
}

const collectKeys = (text: string, previous: string[] = []): string[] => [...previous, ...text.split(',').map(readId)]

/** Quotes and escapes keep a user's text on its one line, where it cannot imitate a part of the report. */
function formatContent(content: string | Uint8Array): string {
  const text = typeof content === 'string' ? content : Buffer.from(content).toString('hex')
  const shown = text.slice(0, SHOWN_CHARS_MAX)
  const cut = shown === text ? '' : ' (cut: --json prints all)'
  if (typeof content !== 'string') return `${formatCount(content.length, 'byte')} in hex: ${shown}${cut}`
  const quoted = formatJson(shown)
  // JSON is hard to read with each quote escaped. It stands bare if nothing else in it needs an escape.
  const isBare = /^(\{.*\}|\[.*\])$/.test(shown) && quoted === `"${shown.replaceAll('"', '\\"')}"`
  return (isBare ? shown : quoted).replace(UNSEEN, (hidden) => `\\u{${hidden.codePointAt(0)?.toString(16)}}`) + cut
}

function formatAnswer({ answer }: Proven): [string, string] {
  if (answer === null) return ['answer', 'none: the request ran, and the contract did not answer it']
  return [answer.kind === 'error' ? 'refusal' : 'answer', formatContent(answer.payload)]
}

function formatTrust({ restsOn }: Proven): string[] {
  if (restsOn.length === 0) return []
  const holder = restsOn.length === 1 ? 'ONE key, whose holder alone' : `${restsOn.length} keys, whose holders together`
  return [`${holder} could have forged this receipt`, ...restsOn]
}

function formatProven(proven: Proven, network: string): string {
  const { answer, validators, signers, recovery } = proven
  const headline =
    answer?.kind === 'error'
      ? 'Proven: the network ran this signed request, and the contract REFUSED it.'
      : 'Proven: the network ran this signed request, and agreed on its answer.'
  const signed = `${signers.length} of ${formatCount(validators.length, 'validator')}`
  const fields: [string, string | string[]][] = [
    ['network', network],
    ['contract', formatContent(proven.contractId)],
    ['program', proven.program ?? 'the one that the network began with'],
    ['ledger', `${proven.seq}, ${formatTime(proven.timeMs)}`],
    ['user', proven.user],
    ['request id', proven.id],
    ['request', formatContent(proven.request)],
    formatAnswer(proven),
    ['signed by', signers.length === 0 ? 'nobody: the recovery agreed on the answer' : [signed, ...signers]],
    ['rests on', formatTrust(proven)]
  ]
  if (recovery !== null) fields.push(['recovery', `${recovery.hash} at ledger ${recovery.seq}`])
  const notes = proven.isRaw
    ? ['The request was raw: its answer is all that the contract wrote to this user in that ledger.']
    : []
  // Wrapping between words would change the spaces in a user's text.
  return [headline, formatFields(fields, null), ...notes].join('\n')
}

function toJson({ request, answer, ...facts }: Proven): object {
  const spell = (content: string | Uint8Array) =>
    typeof content === 'string' ? { text: content } : toReceiptBytes(content)
  return { ...facts, request: spell(request), answer: answer && { kind: answer.kind, ...spell(answer.payload) } }
}

/** @param path `-` for standard input @throws CliError */
async function readSavedReceipts(path: string): Promise<unknown[]> {
  const receipts = findReceipts(await readNamedText(path, FILE_BYTES_MAX))
  if (typeof receipts === 'string') throw new CliError(`${describeFile(path)} ${receipts}`)
  return receipts
}

async function runVerify(
  file: string | undefined,
  { network, recovery, validators, json, page, evidence }: Options
): Promise<void> {
  if (page) {
    if ((file ?? network ?? recovery ?? validators ?? json ?? evidence) !== undefined)
      throw usageError('--page takes nothing else: the auditor gives the page the receipt and the id')
    return void process.stdout.write(await readFile(join(PACKAGE_DIR, 'dist/program/check-receipt.html')))
  }
  if (file === undefined) throw usageError("missing required argument 'file'")
  if (network === undefined) {
    throw usageError(
      "--network is missing: get the network's id from its operators (`hp-p2p status` shows it), and not from the receipt, since anybody can make a network"
    )
  }
  if (evidence) {
    if ((recovery ?? validators) !== undefined) throw usageError('--evidence takes only --network and --json')
    return await reportEvidence(file, network, json)
  }
  const proven = await prove(file, { network, recovery, validators, json }).catch((error: unknown) => {
    const isUsage = error instanceof CliError && error.exitCode === EXIT.usage
    throw isUsage ? error : new CliError(messageOf(error), exitCodeOf(['inDoubt']))
  })
  const verdicts = proven.map(judge)
  const exitCode = exitCodeOf(verdicts)
  // A reader that leaves early, such as `head`, must not turn a refusal into a success.
  if (exitCode !== EXIT.ok) lostOutput.exitCode = exitCode
  if (json) printValue({ proven: true, receipts: proven.map(toJson) })
  else printLine(proven.map((one) => formatProven(one, network)).join('\n\n'))
  const index = verdicts.findIndex((verdict) => verdict !== 'done')
  if (index < 0) return
  const what = verdicts[index] === 'refused' ? 'refused the request' : 'ran the request, but did not answer it'
  throw new CliError(`${nameOf(index, proven.length)} proves that the contract ${what}`, exitCode)
}

const nameOf = (index: number, count: number) => (count === 1 ? 'the receipt' : `receipt ${index + 1} of ${count}`)

function judge({ answer, isRaw }: Proven): Verdict {
  if (answer === null) return isRaw ? 'done' : 'inDoubt'
  return answer.kind === 'error' ? 'refused' : 'done'
}

/** Throws unless each receipt of the file is proven. */
async function prove(
  file: string,
  { network, recovery, validators, json }: Options & { network: string }
): Promise<Proven[]> {
  const receipts = await readSavedReceipts(file)
  // Anybody can make evidence against a key of their own, so it must not pass where a script expects a receipt.
  if (receipts.some(isEvidence)) throw new CliError(`${describeFile(file)} is not a receipt: check it with --evidence`)
  return receipts.map((receipt, index) => {
    try {
      return verifyReceipt(receipt, { network, recoveries: recovery, validators })
    } catch (error) {
      if (!(error instanceof ReceiptError)) throw error
      if (json) printValue({ proven: false, code: error.code, reason: error.message, index })
      throw new CliError(
        `${nameOf(index, receipts.length)} proves nothing: ${error.message}${error.code === 'recovery' ? ', with --recovery' : ''}`
      )
    }
  })
}

export function addVerifyCommand(program: Command): void {
  program
    .command('verify [file]')
    .description('Check a receipt offline, and show what it proves; the file "-" is the standard input.')
    .option('--network <id>', 'the full id of the network that you trust; required', readAnyNetworkId)
    .option(
      '--validators <keys>',
      'the validators that you know, separated by commas; enough of them must have signed',
      collectKeys
    )
    .option('--recovery <hash>', 'accept this recovery, given as SEQ:HASH; repeatable', collectNumberedRecovery)
    .addOption(new Option('--fail-on-refusal', 'the default').hideHelp())
    .option('--evidence', "check a file of a node's hist/evidence instead: that a key signed conflicting messages")
    .option('--page', 'print a web page that does the same check in a browser, offline')
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(runVerify)
}
