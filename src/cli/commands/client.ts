/**
 * `hp-p2p client` acts as a user of a contract. It has three kinds of mode: lines from a prompt, from stdin or from
 * `--send`; single calls (`--request`, `--read`, `--link`, `--outcome`), with or without a file; and a subscription to events.
 *
 * Scripts rely on the exit codes of ../user/verdicts.ts. For a signed request in doubt, its ticket, which holds the signed
 * bytes, lets `--outcome` find out more without running the request twice.
 */

import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Command } from 'commander'
import { JOBS_RUNNING } from '../../base/model/jobs.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { hasTwins, notAnAddress, toSocketUrl } from '../../client/addresses.ts'
import { withoutLogins } from '../../client/errors.ts'
import type { Message } from '../../client/frames.ts'
import type { KeyPair } from '../../client/keys.ts'
import {
  type CutOff,
  type HotPocketClient,
  HotPocketClientError,
  loadOrCreateKeyFile,
  type QuorumClient,
  type QuorumOptions,
  type RawAnswer,
  type ReadOptions,
  type Receipt,
  type RequestOptions,
  type WithReceipt
} from '../../client/node.ts'
import { decodeTicket } from '../../client/signed/ticket.ts'
import { CliError, EXIT, lostOutput, usageError } from '../errors.ts'
import { checkBinaryStdout, refuseSharedStdin, STDIO } from '../named-file.ts'
import { collectNumberedRecovery, type RecoveryOption } from '../operator/recovery-option.ts'
import { collect, readNetworkId, seconds, wholeNumber } from '../options.ts'
import { writeClientPackage } from '../project/client-package.ts'
import { openInteractiveSession, sendLines, sendOneByOne, showOnOneLine, showPlain } from '../terminal/lines.ts'
import { formatJson, printable, printLine, printNote } from '../terminal/output.ts'
import { noteCutOff, noteIfFile, noteUnproven, unprovenMark } from '../user/caveats.ts'
import { connectQuorum, connectUser } from '../user/connect.ts'
import { download, openUpload, upload } from '../user/files.ts'
import { phraseOption, readPhraseFile, readPipedKey, type UserOptions } from '../user/key-pair.ts'
import { ReceiptFile } from '../user/receipt-file.ts'
import { type Answer, answerOf, SESSION_NOTICES, type Signing, UserSession } from '../user/session.ts'
import { checkSubscribeFlags, printEvents, type SubscribeFlags } from '../user/subscribe.ts'
import { adviseOn, readTickets, TicketFile } from '../user/tickets.ts'
import { EXIT_CODES_HELP, exitCodeOf, judgeOutcome, judgeRequest, type Verdict } from '../user/verdicts.ts'

interface ClientOptions extends RecoveryOption, SubscribeFlags, UserOptions {
  send?: string[]
  request?: string[]
  ticket?: string
  outcome?: string
  read?: string[]
  link?: string
  upload?: string
  download?: string
  after?: number
  lines?: boolean
  receipt?: string
  python?: boolean
  package?: string
  timeout: number
  json?: boolean
}

type Call = 'request' | 'outcome' | 'read'

const HELP = `
${EXIT_CODES_HELP}

Example:
  hp-p2p client ws://localhost:8080 --key user.key --send hello
  hp-p2p client ws://localhost:8080 --network ID --request 'add 5' --receipt receipt.json
  hp-p2p client ws://localhost:8080 --network ID --outcome TICKET
  hp-p2p client wss://other.example --network ID --verify --read get
  hp-p2p client ws://localhost:8080 --key user.key --request 'attach 7' --upload offer.pdf
  hp-p2p client ws://localhost:8080 --key user.key --read 'download 7' --download copy.pdf
  hp-p2p client --package vendor/hp-p2p
  hp-p2p client --python > hp_client.py`

/** The longest wait for one node while there is another to try. */
const PATIENCE_MS = 10_000

/** The default of `--timeout` for a file, whose transfer is worth waiting for a node's restart. */
const TRANSFER_TIMEOUT_S = 600

const signingOf = ({ network }: ClientOptions): Signing => (network === undefined ? 'if-needed' : 'always')

async function loadKeyPair({ key, phrase }: UserOptions): Promise<KeyPair | undefined> {
  if (key === STDIO && phrase === undefined) return await readPipedKey()
  if (phrase === undefined) return key === undefined ? undefined : await loadOrCreateKeyFile(key)
  if (key !== undefined) throw usageError('--key and --phrase cannot be used together')
  return await readPhraseFile(phrase)
}

function connect(urls: string[], options: ClientOptions, reconnect: boolean): Promise<HotPocketClient> {
  // Each node must get its turn within the timeout.
  const patience = urls.length > 1 && { patienceMs: Math.min(PATIENCE_MS, (options.timeout * 1000) / urls.length) }
  return dial(options, (user) => connectUser(urls, { ...user, ...patience, reconnect, notices: SESSION_NOTICES }))
}

/** Connects for single calls, which outlast a lost connection if they are signed or have another node. */
function connectCaller(urls: string[], options: ClientOptions): Promise<HotPocketClient | QuorumClient> {
  const { agree } = options
  if (agree !== undefined) return dial(options, (user) => connectQuorum(urls, { ...user, agree }))
  return connect(urls, options, options.read === undefined || urls.length > 1)
}

/** OpenSSL's error for an answer in plain text. A semicolon separates the failures of several nodes. */
const NOT_TLS = /write EPROTO [^;]*(?:wrong version number|packet length too long)[^;]*/g

async function dial<Client>(options: ClientOptions, open: (user: QuorumOptions) => Promise<Client>): Promise<Client> {
  const { recovery, network } = options
  const keyPair = await loadKeyPair(options)
  try {
    return await open({ keyPair, recoveries: recovery, network, ...(options.verify && { trust: [] }) })
  } catch (error) {
    if (!(error instanceof HotPocketClientError)) throw error
    const isAway = error.code === 'connect_failed' || error.code === 'timeout'
    if (!isAway) throw new CliError(error.message)
    const plain = error.message.replace(NOT_TLS, 'that port does not use TLS, so try ws:// instead')
    const remedy =
      errorCodeOf(error.cause) === 'DEPTH_ZERO_SELF_SIGNED_CERT'
        ? 'an hpport takes ws:// too, or name the certificate in NODE_EXTRA_CA_CERTS'
        : 'is a node running there, and is this its port for users (pubport)?'
    throw new CliError(`${plain}: ${remedy}`, EXIT.notReachable)
  }
}

function showJson(answer: Answer): void {
  printLine(formatJson(answer))
}

async function runScripted(urls: string[], options: ClientOptions): Promise<void> {
  // Only a signed line may be sent again.
  const client = await connect(urls, options, urls.length > 1 && options.network !== undefined)
  const showText = options.send === undefined ? showOnOneLine : showPlain
  const session = new UserSession(client, options.json ? showJson : showText, '\n', signingOf(options))
  try {
    const timeoutMs = options.timeout * 1000
    await session.learnRate()
    if (options.send === undefined) await sendLines(session, process.stdin, timeoutMs)
    else await sendOneByOne(session, options.send, timeoutMs)
  } catch (error) {
    // The close is not awaited, because the node may be unresponsive.
    void client.close()
    if (session.failure !== null && urls.length > 1 && options.network === undefined)
      printNote('hp-p2p: with --network, the lines would be signed, and could move on to the next node')
    throw error
  }
  await client.close()
}

type Asked = ReadOptions & RequestOptions & { timeoutMs: number }

/**
 * Prints only the answers to these messages, and fails at the first error.
 *
 * @param transfer makes the call together with a file
 */
async function runCalls(
  client: HotPocketClient | QuorumClient,
  call: Call,
  messages: string[],
  options: ClientOptions,
  transfer?: (message: string, asked: Asked) => Promise<unknown>
): Promise<void> {
  /** The mark of the read that is under way. */
  let cutOff: CutOff | undefined
  const onCutOff = (mark: CutOff): void => {
    cutOff = mark
    noteCutOff(mark)
  }
  const unproven = call === 'read' && unprovenMark(options)
  const print = options.json
    ? (answer: Answer) =>
        printLine(formatJson({ ...answer, seq: client.seenSeq, ...unproven, ...(cutOff && { cutOff }) }))
    : showPlain
  // A receipt holds its answer, and `verify -` takes nothing but receipts.
  const show = options.receipt === STDIO || options.download === STDIO ? () => {} : print
  const { after } = options
  const timeoutMs = options.timeout * 1000
  let receipts: ReceiptFile | undefined
  let tickets: TicketFile | undefined
  let loss = ''
  let answered = 0
  let hasSent = false
  // Scripts repeat a request after exit code 1, so an answer that cannot be printed must not give that code.
  if (call !== 'read') lostOutput.exitCode = EXIT.inDoubt
  if (call === 'read') noteUnproven('read', options)
  if ('on' in client) {
    client.on('close', ({ code, reason }) => {
      loss = `; the connection was lost: ${reason || code}`
    })
    client.on('notice', ({ notice }) => notice === 'jobs_running' && printNote(`waiting: ${JOBS_RUNNING}`))
  }
  try {
    // The ticket's file comes first: if it stops a rerun, the first run's receipts must stay where they are.
    if (options.ticket !== undefined) tickets = await TicketFile.create(options.ticket)
    if (options.receipt !== undefined) receipts = await ReceiptFile.open(options.receipt)
    const asked = {
      timeoutMs,
      excusesTransfers: true,
      after,
      receipt: receipts !== undefined,
      onTicket: tickets?.add,
      onCutOff: options.stale ? onCutOff : undefined
    }
    const caller: Record<typeof call, (message: string, options: typeof asked) => Promise<unknown>> = client
    hasSent = true
    for (const message of messages) {
      cutOff = undefined
      const result = transfer?.(message, asked) ?? caller[call](message, asked)
      const isRaw = call === 'outcome' && decodeTicket(message).batch.isRaw
      const value = await (receipts === undefined ? result : keepReceipt(result, receipts))
      if (isRaw) show(answerOf((value as RawAnswer).text ?? (value as RawAnswer).bytes))
      else show(answerOf((receipts === undefined ? value : (value as WithReceipt<Message>).answer) as Message))
      if (call === 'read' && transfer === undefined) noteIfFile(value)
      answered++
    }
  } catch (error) {
    if (!hasSent) await tickets?.discard()
    if (call !== 'read' && answered > 0)
      printNote(
        `stopped at request ${answered + 1} of ${messages.length}: do not repeat those before it, which have run`
      )
    const message = await explainFailure(error, call, loss, after)
    if (call === 'read') throw error instanceof HotPocketClientError ? new CliError(message) : error
    const verdicts = [judgeFailure(error, call, hasSent)]
    if (answered > 0) verdicts.push('done')
    // The requests of the remaining tickets were sent earlier.
    if (call === 'outcome' && answered + 1 < messages.length) verdicts.push('inDoubt')
    throw new CliError(message, exitCodeOf(verdicts))
  } finally {
    void client.close()
    // A network file system reports a failed write only now, when the requests have run.
    await Promise.all([receipts?.close(), tickets?.close()]).catch((error: unknown) => {
      throw new CliError(messageOf(error), EXIT.inDoubt)
    })
  }
}

async function explainFailure(error: unknown, call: Call, loss: string, after: number | undefined): Promise<string> {
  if (!(error instanceof HotPocketClientError) || error.code === 'contract_error') return messageOf(error)
  const lag = after === undefined ? '' : `; the node may not have reached ledger ${after}, which --after requires`
  // The library's advice names its own calls.
  const words = error.message
    .replace('`requestRaw` or `send`', '--send')
    .replace('`onCutOff`', '--stale')
    .replace('use `read`', 'leave out --download')
  const message = words + (error.code === 'timeout' ? loss || lag : '')
  const { ticket } = error
  if (ticket === undefined) return message
  return call === 'outcome'
    ? `the outcome is still open: ${message}`
    : `${message}; the request may still run: ${await adviseOn(ticket)}`
}

/** @param hasSent false while the command still opens its files */
function judgeFailure(error: unknown, call: Exclude<Call, 'read'>, hasSent: boolean): Verdict {
  if (error instanceof HotPocketClientError) return call === 'outcome' ? judgeOutcome(error) : judgeRequest(error)
  const isInDoubt = error instanceof CliError && error.exitCode === EXIT.inDoubt
  return isInDoubt || hasSent || call === 'outcome' ? 'inDoubt' : 'refused'
}

/** A contract's error has a receipt too. */
async function keepReceipt(result: Promise<unknown>, file: ReceiptFile): Promise<unknown> {
  const value = await result.catch(async (error: unknown) => {
    if (error instanceof HotPocketClientError && error.receipt !== undefined) await file.add(error.receipt)
    throw error
  })
  await file.add((value as { receipt: Receipt }).receipt)
  return value
}

async function runOutcome(urls: string[], given: string, options: ClientOptions): Promise<void> {
  const tickets = await readTickets(given)
  // A node that turns this client away says nothing of a request that was sent earlier.
  const client = await connectCaller(urls, options).catch((error: unknown) => {
    throw error instanceof CliError && error.exitCode === EXIT.usage
      ? error
      : new CliError(messageOf(error), EXIT.inDoubt)
  })
  await runCalls(client, 'outcome', tickets, options)
}

async function runUpload(urls: string[], path: string, options: ClientOptions): Promise<void> {
  const file = await openUpload(path)
  const client = await connect(urls, options, true)
  await runCalls(client, 'request', options.request ?? [], options, (...call) => upload(client, file, ...call))
}

async function runDownload(urls: string[], path: string, options: ClientOptions): Promise<void> {
  if (path === STDIO) checkBinaryStdout(options.json)
  const client = await connect(urls, options, true)
  await runCalls(client, 'read', options.read ?? [], options, (...call) => download(client, path, ...call))
}

async function runLink(urls: string[], message: string, options: ClientOptions): Promise<void> {
  const client = await connect(urls, options, false)
  const link = await client.link(message, { timeoutMs: options.timeout * 1000 }).finally(() => void client.close())
  noteUnproven('link', options)
  printLine(options.json ? formatJson({ link }) : link)
}

async function runInteractive(urls: string[], options: ClientOptions): Promise<void> {
  const client = await connect(urls, options, true)
  printNote(withoutLogins(`connected to ${client.url} as ${client.publicKey}; type a line to send it, Ctrl-D ends`))
  const { prompt, session } = openInteractiveSession(client, '\n', signingOf(options))
  client.on('close', ({ reason, willReconnect }) => {
    prompt.show(
      `(disconnected${reason === '' ? '' : `: ${printable(reason)}`}${willReconnect ? ', connecting again' : ''})`
    )
    if (!willReconnect) prompt.close()
  })
  client.on('open', () => prompt.show('(connected)'))
  await prompt.ended
  const failure = client.url === null ? session.failure : null
  await client.close()
  if (failure !== null) throw new CliError(failure.message)
}

async function runSubscription(urls: string[], options: ClientOptions): Promise<void> {
  const client = await connect(urls, options, true)
  await printEvents(client, options).finally(() => void client.close())
}

function readAddress(given: string): string {
  const url = toSocketUrl(given.trim())
  if (url === null) throw usageError(withoutLogins(notAnAddress(given)))
  return url
}

function checkAgree(urls: string[], { agree, request, outcome, read, subscribe }: ClientOptions): void {
  if (agree === undefined) return
  if ((request ?? outcome ?? read) === undefined || subscribe !== undefined)
    throw usageError('--agree needs --read, --request or --outcome, without --subscribe')
  if (agree > urls.length) throw usageError(`--agree ${agree} needs the addresses of at least ${agree} nodes`)
  if (hasTwins(urls)) throw usageError('a node is named twice, and would count twice')
}

function checkVerify({ verify, network, agree, read, subscribe }: ClientOptions): void {
  if (!verify) return
  if (network === undefined) throw usageError('--verify needs --network, with the id that `hp-p2p status` shows')
  if ((read ?? subscribe) === undefined)
    throw usageError('--verify needs --read or --subscribe: --network alone verifies requests')
  if (agree !== undefined) throw usageError('--verify and --agree cannot be used together')
}

function checkTransfer({ upload, download, request, read, subscribe, agree, receipt }: ClientOptions): void {
  if (upload !== undefined && request?.length !== 1) throw usageError('--upload takes only one --request')
  if (download !== undefined && (read?.length !== 1 || subscribe !== undefined))
    throw usageError('--download needs one --read, without --subscribe')
  if ((upload ?? download) !== undefined && (agree ?? receipt) !== undefined)
    throw usageError('--agree and --receipt cannot be used with a file')
}

async function runClient(given: string[], options: ClientOptions, command: Command): Promise<void> {
  if (options.package !== undefined) {
    if (given.length > 0) throw usageError('--package does not connect to a node: omit the address')
    if (options.python) throw usageError('--package and --python cannot be used together')
    await writeClientPackage(options.package)
    return printLine(
      `wrote the package; to use it in your application: npm install ${shellWord(resolve(options.package))}`
    )
  }
  if (options.python) {
    if (given.length > 0) throw usageError('--python does not connect to a node: omit the address')
    return void process.stdout.write(await readFile(join(PACKAGE_DIR, 'dist/sdk/hp_client.py')))
  }
  if (given.length === 0) throw usageError("missing required argument 'url', such as ws://localhost:8080")
  if (options.upload !== undefined) options.request ??= ['']
  if ((options.upload ?? options.download) !== undefined && command.getOptionValueSource('timeout') === 'default')
    options.timeout = TRANSFER_TIMEOUT_S
  if (options.receipt !== undefined && (options.request ?? options.outcome) === undefined)
    throw usageError('--receipt needs --request or --outcome')
  if (options.ticket !== undefined && options.request === undefined) throw usageError('--ticket needs --request')
  if (options.after !== undefined && (options.read === undefined || options.subscribe !== undefined))
    throw usageError('--after needs --read, without --subscribe')
  if (options.stale && options.read === undefined) throw usageError('--stale needs --read')
  const reading = options.subscribe === undefined ? 'read' : 'subscribe'
  const modes = ['send', 'lines', 'request', 'outcome', 'link', reading] as const
  const [one, other] = modes.filter((name) => options[name] !== undefined)
  if (other !== undefined) throw usageError(`--${one} and --${other} cannot be used together`)
  checkSubscribeFlags(options)
  const urls = given.map(readAddress)
  checkAgree(urls, options)
  checkVerify(options)
  checkTransfer(options)
  refuseSharedStdin({
    'the key': (options.key ?? options.phrase) === STDIO,
    'the tickets': options.outcome === STDIO,
    'the file': options.upload === STDIO,
    'the lines to send': one === undefined || one === 'lines'
  })
  if (options.subscribe !== undefined) return runSubscription(urls, options)
  if (options.upload !== undefined) return runUpload(urls, options.upload, options)
  if (options.download !== undefined) return runDownload(urls, options.download, options)
  if (options.request !== undefined)
    return runCalls(await connectCaller(urls, options), 'request', options.request, options)
  if (options.outcome !== undefined) return runOutcome(urls, options.outcome, options)
  if (options.read !== undefined) return runCalls(await connectCaller(urls, options), 'read', options.read, options)
  if (options.link !== undefined) return runLink(urls, options.link, options)
  const scripted = options.send !== undefined || options.lines || process.stdin.isTTY !== true
  if (scripted) await runScripted(urls, options)
  else await runInteractive(urls, options)
}

export function addClientCommand(program: Command): void {
  program
    .command('client')
    .argument('[url...]')
    .description(
      'Connect as a user, send lines to a contract, and print its outputs. If a node fails, use the next one named.'
    )
    .option('--key <file>', 'the user\u2019s key file, created with mode 0600 if missing (default: a new user)')
    .addOption(phraseOption())
    .option('--send <text>', 'send this as a line, and wait until it is executed; repeatable', collect)
    .option('--request <text>', 'send a signed request to a contract that uses a contract library; repeatable', collect)
    .option('--upload <file>', 'upload this file, with the text of --request as its message')
    .option('--ticket <file>', 'with --request: write each request\u2019s ticket to this new file before it is sent')
    .option('--outcome <ticket>', 'print the answer to the request of a ticket, or of each in a file')
    .option('--read <text>', 'send a read-only request, which takes no ledger', collect)
    .option('--download <file>', 'with --read: save the file that the contract answers with, under this new name')
    .option('--stale', 'with --read: accept the old data of a node that is cut off, if no other node does better')
    .option('--link <text>', 'print an address that runs this read as the user for an hour, such as to download a file')
    .option(
      '--after <seq>',
      'with --read: the state must include this ledger; --json prints it as `seq` with each answer',
      wholeNumber(0, Number.MAX_SAFE_INTEGER)
    )
    .option(
      '--subscribe <topic>',
      'print the events of a topic or prefix*, after the answer to --read; repeatable',
      collect
    )
    .option('--cursor <cursor>', 'with --subscribe: begin after this cursor or ledger (default: now)')
    .option(
      '--count <events>',
      'with --subscribe: exit after this many events',
      wholeNumber(1, Number.MAX_SAFE_INTEGER)
    )
    .option('--lines', 'send each line of stdin, and print one line with its answer')
    .option(
      '--network <id>',
      'sign all inputs for this network, and accept their answers only with a receipt; reads and events also need --verify',
      readNetworkId
    )
    .option('--verify', 'with --network: print only the reads and events that validators have signed')
    .option(
      '--agree <nodes>',
      'with --read, --request or --outcome: ask all named nodes, and accept only an answer that this many give; with --network, one receipt is enough for a request',
      wholeNumber(1, Number.MAX_SAFE_INTEGER)
    )
    .option('--receipt <file>', 'with --request or --outcome: write the receipts to this file, for `hp-p2p verify`')
    .option('--timeout <seconds>', 'give up when nothing has been executed for this long; 600 for a file', seconds, 10)
    .option('--recovery <hash>', 'accept this recovery, given as SEQ:HASH; repeatable', collectNumberedRecovery)
    .option('--json', 'print each output and notice as a JSON line')
    .option('--package <folder>', 'write the JavaScript client library there, as an npm package without the node')
    .option('--python', 'print the Python client library, which is one file')
    .addHelpText('after', HELP)
    .action(runClient)
}
