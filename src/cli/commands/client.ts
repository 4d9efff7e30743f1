import type { Command } from 'commander'
import { errorCodeOf } from '../../base/thrown.js'
import type { Message } from '../../client/frames.js'
import { type HotPocketClient, HotPocketClientError, loadOrCreateKeyFile } from '../../client/node.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { type RecoveryOption, recoveryOption } from '../operator/recovery-option.js'
import { collect, seconds, wholeNumber } from '../options.js'
import { openInteractiveSession, sendLines, sendOneByOne, showPlain } from '../terminal/lines.js'
import { formatJson, printable, printLine, printNote } from '../terminal/output.js'
import { readUrl } from '../terminal/pasted.js'
import { connectUser } from '../user/connect.js'
import { type Answer, answerOf, SESSION_NOTICES, UserSession } from '../user/session.js'
import { checkSubscribeFlags, printEvents, type SubscribeFlags } from '../user/subscribe.js'

interface ClientOptions extends RecoveryOption, SubscribeFlags {
  key?: string
  send?: string[]
  request?: string[]
  read?: string[]
  lines?: boolean
  timeout: number
  json?: boolean
}

async function connect(
  url: string,
  { key: keyFile, recovery }: ClientOptions,
  reconnect: boolean
): Promise<HotPocketClient> {
  if (!/^wss?:\/\/./.test(url) || !URL.canParse(url)) throw usageError(`"${url}" is not a ws:// or wss:// URL`)
  const keyPair = keyFile === undefined ? undefined : await loadOrCreateKeyFile(keyFile)
  try {
    return await connectUser(url, { reconnect, notices: SESSION_NOTICES, keyPair, recoveries: recovery })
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
  const session = new UserSession(client, options.json ? showJson : showPlain)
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
  call: 'request' | 'read',
  messages: string[],
  options: ClientOptions
): Promise<void> {
  const client = await connect(url, options, false)
  const show = options.json ? showJson : showPlain
  try {
    for (const message of messages) {
      show(answerOf(await client[call]<Message>(message, { timeoutMs: options.timeout * 1000 })))
    }
  } finally {
    void client.close()
  }
}

async function runInteractive(url: string, options: ClientOptions): Promise<void> {
  const client = await connect(url, options, true)
  printNote(`connected to ${url} as ${client.publicKey}; type a line to send it, Ctrl-D ends`)
  const { prompt, session } = openInteractiveSession(client)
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

async function runClient(url: string, options: ClientOptions): Promise<void> {
  const modes = ['send', 'lines', 'request', options.subscribe === undefined ? 'read' : 'subscribe'] as const
  const [one, other] = modes.filter((name) => options[name] !== undefined)
  if (other !== undefined) throw usageError(`--${one} and --${other} exclude each other`)
  checkSubscribeFlags(options)
  if (options.subscribe !== undefined) return runSubscription(url, options)
  if (options.request !== undefined) return runCalls(url, 'request', options.request, options)
  if (options.read !== undefined) return runCalls(url, 'read', options.read, options)
  const scripted = options.send !== undefined || options.lines || process.stdin.isTTY !== true
  if (scripted) await runScripted(url, options)
  else await runInteractive(url, options)
}

export function addClientCommand(program: Command): void {
  program
    .command('client')
    .argument('<url>', '', readUrl)
    .description('Connect as a user, send lines to a contract, and print its outputs.')
    .option('--key <file>', 'the user\u2019s key file, created with mode 0600 if missing (default: a new user)')
    .option('--send <text>', 'send this and wait until it is executed; repeatable', collect)
    .option(
      '--request <text>',
      'ask a contract that uses a contract library; fails if it answers with an error',
      collect
    )
    .option('--read <text>', 'ask this node alone, without a ledger; the state cannot change', collect)
    .option(
      '--subscribe <topic>',
      'print the events of a topic or prefix*, after the answer to --read; repeatable',
      collect
    )
    .option('--cursor <cursor>', 'with --subscribe: begin after this cursor or ledger (default: now)')
    .option('--count <events>', 'with --subscribe: end after this many events', wholeNumber(1, Number.MAX_SAFE_INTEGER))
    .option('--lines', 'send each line of stdin, print each output, end when all are executed')
    .option('--timeout <seconds>', 'how long to wait while nothing is executed', seconds, 10)
    .addOption(recoveryOption())
    .option('--json', 'print each output and notice as a JSON line')
    .addHelpText('after', '\nExample:\n  hp-p2p client ws://localhost:8080 --key user.key --send hello')
    .action(runClient)
}
