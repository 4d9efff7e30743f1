/**
 * `hp-p2p client` acts as a user of a contract. It has three kinds of mode: lines from a prompt, from stdin or from
 * `--send`; single calls (`--request`, `--read`, `--link`, `--outcome`); and a subscription to events.
 *
 * Scripts rely on the exit code of a signed request: 1 means that the request had no effect and may be repeated, and 3
 * that it may have run. In that case its ticket, which holds the signed bytes, lets `--outcome` find out without
 * running the request twice.
 */

import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Command } from 'commander'
import { PACKAGE_DIR } from '../../base/package.js'
import { shellWord } from '../../base/shell-word.js'
import { errorCodeOf, messageOf } from '../../base/thrown.js'
import type { Message } from '../../client/frames.js'
import type { KeyPair } from '../../client/keys.js'
import {
  type HotPocketClient,
  HotPocketClientError,
  loadOrCreateKeyFile,
  type RawAnswer,
  type Receipt,
  type WithReceipt
} from '../../client/node.js'
import { decodeTicket } from '../../client/signed/ticket.js'
import { JOBS_RUNNING } from '../../model/jobs.js'
import { CliError, EXIT, lostOutput, usageError } from '../errors.js'
import { refuseSharedStdin, STDIO } from '../named-file.js'
import { collectNumberedRecovery, type RecoveryOption } from '../operator/recovery-option.js'
import { collect, readNetworkId, seconds, wholeNumber } from '../options.js'
import { writeClientPackage } from '../project/client-package.js'
import { openInteractiveSession, sendLines, sendOneByOne, showPlain } from '../terminal/lines.js'
import { formatJson, printable, printLine, printNote } from '../terminal/output.js'
import { readUrl } from '../terminal/pasted.js'
import { connectUser } from '../user/connect.js'
import { phraseOption, readPhraseFile, readPipedKey, type UserOptions } from '../user/key-pair.js'
import { ReceiptFile } from '../user/receipt-file.js'
import { type Answer, answerOf, SESSION_NOTICES, type Signing, UserSession } from '../user/session.js'
import { checkSubscribeFlags, printEvents, type SubscribeFlags } from '../user/subscribe.js'
import { adviseOn, readTickets, TicketFile } from '../user/tickets.js'

interface ClientOptions extends RecoveryOption, SubscribeFlags, UserOptions {
  send?: string[]
  request?: string[]
  ticket?: string
  outcome?: string
  read?: string[]
  link?: string
  after?: number
  lines?: boolean
  network?: string
  receipt?: string
  python?: boolean
  package?: string
  timeout: number
  json?: boolean
}

const HELP = `
Example:
  hp-p2p client ws://localhost:8080 --key user.key --send hello
  hp-p2p client ws://localhost:8080 --network ID --request 'add 5' --receipt receipt.json
  hp-p2p client ws://localhost:8080 --network ID --outcome TICKET
  curl -fo offer.age "$(hp-p2p client ws://localhost:8080 --key user.key --link 'download 7')"
  hp-p2p client --package vendor/hp-p2p
  hp-p2p client --python > hp_client.py`

/** After these errors, a request has certainly had no effect. */
const WITHOUT_EFFECT = new Set(['no_effect', 'contract_error'])
/** After these, a request has run or may run, even if it has no ticket. */
const MAY_HAVE_RUN = new Set(['timeout', 'closed', 'unknown_outcome', 'answer_dropped', 'no_answer', 'bad_answer'])

const signingOf = ({ network }: ClientOptions): Signing => (network === undefined ? 'if-needed' : 'always')

async function loadKeyPair({ key, phrase }: UserOptions): Promise<KeyPair | undefined> {
  if (key === STDIO && phrase === undefined) return await readPipedKey()
  if (phrase === undefined) return key === undefined ? undefined : await loadOrCreateKeyFile(key)
  if (key !== undefined) throw usageError('--key and --phrase exclude each other')
  return await readPhraseFile(phrase)
}

async function connect(url: string, options: ClientOptions, reconnect: boolean): Promise<HotPocketClient> {
  if (!/^wss?:\/\/./.test(url) || !URL.canParse(url)) throw usageError(`"${url}" is not a ws:// or wss:// URL`)
  const { recovery, network } = options
  const keyPair = await loadKeyPair(options)
  try {
    return await connectUser(url, { reconnect, notices: SESSION_NOTICES, keyPair, recoveries: recovery, network })
  } catch (error) {
    if (!(error instanceof HotPocketClientError)) throw error
    const isAway = error.code === 'connect_failed' || error.code === 'timeout'
    if (!isAway) throw new CliError(error.message)
    const remedy =
      errorCodeOf(error.cause) === 'DEPTH_ZERO_SELF_SIGNED_CERT'
        ? 'an hpport takes ws:// too, or name the certificate in NODE_EXTRA_CA_CERTS'
        : 'is a node running there, and is this its port for users (pubport)?'
    throw new CliError(`${error.message}: ${remedy}`, EXIT.notReachable)
  }
}

function showJson(answer: Answer): void {
  printLine(formatJson(answer))
}

async function runScripted(url: string, options: ClientOptions): Promise<void> {
  const client = await connect(url, options, false)
  const session = new UserSession(client, options.json ? showJson : showPlain, '\n', signingOf(options))
  try {
    const timeoutMs = options.timeout * 1000
    await session.learnRate()
    if (options.send === undefined) await sendLines(session, process.stdin, timeoutMs)
    else await sendOneByOne(session, options.send, timeoutMs)
  } catch (error) {
    // The close is not awaited, because the node may be unresponsive.
    void client.close()
    throw error
  }
  await client.close()
}

/** Prints only the answers to these messages, and fails at the first error. */
async function runCalls(
  url: string,
  call: 'request' | 'outcome' | 'read',
  messages: string[],
  options: ClientOptions
): Promise<void> {
  // A signed request outlasts a lost connection.
  const client = await connect(url, options, call !== 'read')
  const print = options.json ? (answer: Answer) => printLine(formatJson({ ...answer, seq: client.seenSeq })) : showPlain
  // A receipt holds its answer, and `verify -` takes nothing but receipts.
  const show = options.receipt === STDIO ? () => {} : print
  const { after } = options
  const timeoutMs = options.timeout * 1000
  let receipts: ReceiptFile | undefined
  let tickets: TicketFile | undefined
  let loss = ''
  let answered = 0
  // Scripts repeat a request after exit code 1, so an answer that cannot be printed must not give that code.
  if (call !== 'read') lostOutput.exitCode = EXIT.inDoubt
  client.on('close', ({ code, reason }) => {
    loss = `; the connection was lost: ${reason || code}`
  })
  client.on('notice', ({ notice }) => notice === 'jobs_running' && printNote(`waiting: ${JOBS_RUNNING}`))
  try {
    if (options.receipt !== undefined) receipts = await ReceiptFile.open(options.receipt)
    if (options.ticket !== undefined) tickets = await TicketFile.create(options.ticket)
    const asked = { timeoutMs, excusesTransfers: true, after, receipt: receipts !== undefined, onTicket: tickets?.add }
    for (const message of messages) {
      const result = call === 'outcome' ? client.outcome(message, asked) : client[call](message, asked)
      const isRaw = call === 'outcome' && decodeTicket(message).batch.isRaw
      const value = await (receipts === undefined ? result : keepReceipt(result, receipts))
      if (isRaw) show(answerOf((value as RawAnswer).text ?? (value as RawAnswer).bytes))
      else show(answerOf((receipts === undefined ? value : (value as WithReceipt<Message>).answer) as Message))
      answered++
    }
  } catch (error) {
    if (call !== 'read' && answered > 0)
      printNote(
        `stopped at request ${answered + 1} of ${messages.length}: do not repeat those before it, which have run`
      )
    if (!(error instanceof HotPocketClientError)) throw error
    const lag = after === undefined ? '' : `; the node may not have reached ledger ${after}, which --after demands`
    const message = error.message + (error.code === 'timeout' ? loss || lag : '')
    const { ticket } = error
    if (ticket !== undefined) {
      if (call === 'outcome') throw new CliError(`the outcome is still open: ${message}`, EXIT.inDoubt)
      throw new CliError(`${message}; the request may still run: ${await adviseOn(ticket)}`, EXIT.inDoubt)
    }
    const mayHaveRun = call !== 'read' && (MAY_HAVE_RUN.has(error.code) || (call === 'outcome' && answered > 0))
    if (mayHaveRun) throw new CliError(message, EXIT.inDoubt)
    throw message === error.message ? error : new CliError(message)
  } finally {
    void client.close()
    await receipts?.close()
    await tickets?.close()
  }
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

/** Exits with 1 only if the request certainly had no effect, because scripts then repeat it. */
async function runOutcome(url: string, given: string, options: ClientOptions): Promise<void> {
  await runCalls(url, 'outcome', await readTickets(given), options).catch((error: unknown) => {
    const isCertain = error instanceof HotPocketClientError && WITHOUT_EFFECT.has(error.code)
    if (isCertain || (error instanceof CliError && error.exitCode !== EXIT.failed)) throw error
    throw new CliError(messageOf(error), EXIT.inDoubt)
  })
}

async function runLink(url: string, message: string, options: ClientOptions): Promise<void> {
  const client = await connect(url, options, false)
  const link = await client.link(message, { timeoutMs: options.timeout * 1000 }).finally(() => void client.close())
  printLine(options.json ? formatJson({ link }) : link)
}

async function runInteractive(url: string, options: ClientOptions): Promise<void> {
  const client = await connect(url, options, true)
  printNote(`connected to ${url} as ${client.publicKey}; type a line to send it, Ctrl-D ends`)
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

async function runSubscription(url: string, options: ClientOptions): Promise<void> {
  const client = await connect(url, options, true)
  await printEvents(client, options).finally(() => void client.close())
}

async function runClient(url: string | undefined, options: ClientOptions): Promise<void> {
  if (options.package !== undefined) {
    if (url !== undefined) throw usageError('--package connects to no node: leave the address out')
    if (options.python) throw usageError('--package and --python exclude each other')
    await writeClientPackage(options.package)
    return printLine(
      `wrote the package; to use it in your application: npm install ${shellWord(resolve(options.package))}`
    )
  }
  if (options.python) {
    if (url !== undefined) throw usageError('--python connects to no node: leave the address out')
    return void process.stdout.write(await readFile(join(PACKAGE_DIR, 'dist/sdk/hp_client.py')))
  }
  if (url === undefined) throw usageError("missing required argument 'url', such as ws://localhost:8080")
  if (options.receipt !== undefined && (options.request ?? options.outcome) === undefined)
    throw usageError('--receipt needs --request or --outcome')
  if (options.ticket !== undefined && options.request === undefined) throw usageError('--ticket needs --request')
  if (options.after !== undefined && (options.read === undefined || options.subscribe !== undefined))
    throw usageError('--after needs --read, without --subscribe')
  const reading = options.subscribe === undefined ? 'read' : 'subscribe'
  const modes = ['send', 'lines', 'request', 'outcome', 'link', reading] as const
  const [one, other] = modes.filter((name) => options[name] !== undefined)
  if (other !== undefined) throw usageError(`--${one} and --${other} exclude each other`)
  checkSubscribeFlags(options)
  refuseSharedStdin({
    'the key': (options.key ?? options.phrase) === STDIO,
    'the tickets': options.outcome === STDIO,
    'the lines to send': one === undefined || one === 'lines'
  })
  if (options.subscribe !== undefined) return runSubscription(url, options)
  if (options.request !== undefined) return runCalls(url, 'request', options.request, options)
  if (options.outcome !== undefined) return runOutcome(url, options.outcome, options)
  if (options.read !== undefined) return runCalls(url, 'read', options.read, options)
  if (options.link !== undefined) return runLink(url, options.link, options)
  const scripted = options.send !== undefined || options.lines || process.stdin.isTTY !== true
  if (scripted) await runScripted(url, options)
  else await runInteractive(url, options)
}

export function addClientCommand(program: Command): void {
  program
    .command('client')
    .argument('[url]', '', readUrl)
    .description('Connect as a user, send lines to a contract, and print its outputs.')
    .option('--key <file>', 'the user\u2019s key file, created with mode 0600 if missing (default: a new user)')
    .addOption(phraseOption())
    .option('--send <text>', 'send this and wait until it is executed; repeatable', collect)
    .option(
      '--request <text>',
      'send a signed request to a contract that uses a contract library; fails if the answer is an error',
      collect
    )
    .option('--ticket <file>', 'with --request: write each request\u2019s ticket to this new file before it is sent')
    .option(
      '--outcome <ticket>',
      'print the answer to the request of a ticket, or of each in a file; exits with 1 only if none had an effect'
    )
    .option('--read <text>', 'ask this node alone, without a ledger; the state cannot change', collect)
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
    .option('--count <events>', 'with --subscribe: end after this many events', wholeNumber(1, Number.MAX_SAFE_INTEGER))
    .option('--lines', 'send each line of stdin, print each output, end when all are executed')
    .option(
      '--network <id>',
      'sign all inputs for this network, and accept only answers that a receipt proves',
      readNetworkId
    )
    .option('--receipt <file>', 'with --request or --outcome: write the receipts to this file, for `hp-p2p verify`')
    .option('--timeout <seconds>', 'give up when nothing has been executed for this long', seconds, 10)
    .option(
      '--recovery <hash>',
      'accept this recovery; with --network, SEQ:HASH also refuses answers from the ledgers that it abandoned; repeatable',
      collectNumberedRecovery
    )
    .option('--json', 'print each output and notice as a JSON line')
    .option('--package <folder>', 'write the client library for JavaScript there, as an npm package without the node')
    .option('--python', 'print the client library for Python, which is one file')
    .addHelpText('after', HELP)
    .action(runClient)
}
