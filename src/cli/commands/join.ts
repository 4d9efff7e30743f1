/**
 * `hp-p2p join` creates a new node's directory from a running network, starts the node, and shows its progress while it
 * catches up. Without an invitation, it first waits until a closed network admits its key. The node follows as an
 * observer, which does not vote, until a quorum has approved it as a validator. src/governance/join does the fetching and verifying.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { type Command, Option } from 'commander'
import type { History } from '../../base/model/history.ts'
import { describeSpan, durationMs } from '../../base/util/duration.ts'
import { formatBytes, formatCount } from '../../base/util/format.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { isContractDir, LOG_LEVELS, loadConfig, type NodeConfig } from '../../config/index.ts'
import { nameAfterHost, saveDefaultName } from '../../config/names.ts'
import type { Joined, JoinOptions, NodeProgress, RunningNode } from '../../node/index.ts'
import { CliError, EXIT } from '../errors.ts'
import { describeSupport } from '../operator/approvals.ts'
import { readHistory } from '../operator/history-option.ts'
import { type Invitation, isInvitation, networkIdIn, parseInvitation } from '../operator/invitation-line.ts'
import { loadNode } from '../operator/node-api.ts'
import { describeOwnName, nameOption } from '../operator/node-names.ts'
import { type RecoveryOption, recoveryOption } from '../operator/recovery-option.ts'
import { tryAddresses } from '../operator/try-addresses.ts'
import { addPortOptions, nodeAddress, type PortOptions, readNetworkId, seconds } from '../options.ts'
import { addGrantOptions, decideOnNeeds, type GrantOptions } from '../project/grants.ts'
import { NODE_STOP_SIGNALS, onStopSignal, URGENT_SIGNALS } from '../signals.ts'
import { exitNow } from '../start/exit.ts'
import { createLogger } from '../terminal/log.ts'
import { type Field, printable, printFields, printLine, printNote } from '../terminal/output.ts'
import { TimeLeft } from '../terminal/time-left.ts'
import { runNode } from './run.ts'

interface JoinCommandOptions extends PortOptions, RecoveryOption, GrantOptions {
  network?: string
  name?: string
  history?: History
  start: boolean
  /** In seconds. */
  wait?: number
  loglevel?: NodeConfig['logLevel']
}

const POLL_MS = 200
const ADMISSION_POLL_MS = 1000
/** The interval between progress lines when the output is no terminal. */
const LINE_MS = 5000
const BAR_WIDTH = 30

function describeHistory({ history, base, awaitedFrom = base + 1, roundtimeMs }: Joined): string {
  if (typeof history === 'number')
    return `The node keeps the newest ${history} ledgers: ${describeSpan(history * roundtimeMs)} of an idle network, and less of a busy one. To keep more, set "history" in hp.cfg to a time such as "30d".`
  const spanMs = durationMs(history)
  if (spanMs !== null) return `The node keeps the ledgers of the last ${describeSpan(spanMs)}.`
  if (awaitedFrom === 1) return 'The node keeps the full history.'
  return `The node keeps all ledgers from ${awaitedFrom} on, because the other node offers no older ones. If this network limits its history to erase data, set "history" in hp.cfg as the other operators have.`
}

/** Erasure works only if all nodes take part. */
function warnOfHistory({ history, peersHistory }: Joined): void {
  const limitMs = durationMs(peersHistory)
  if (limitMs === null || (durationMs(history) ?? Number.POSITIVE_INFINITY) <= limitMs) return
  printNote(
    `warning: the other node erases data after ${describeSpan(limitMs)}, and this one may keep it longer: to erase it too, set "history": "${peersHistory}" in hp.cfg`
  )
}

function bar(share: number): string {
  const full = Math.round(Math.min(1, Math.max(0, share)) * BAR_WIDTH)
  return `[${'#'.repeat(full)}${'.'.repeat(BAR_WIDTH - full)}]`
}

/** Describes the progress of a joining node in one line. It has begun after ledger `from`. */
function describeProgress(
  { seq, target, backlog, copy, sync }: NodeProgress,
  from: number,
  timeLeft: TimeLeft
): string {
  // A node that is far behind keeps asking for states that its peers no longer have.
  if (copy !== null && copy.phase !== 'done' && (copy.totalBytes > 0 || target <= seq)) {
    const share = copy.totalBytes === 0 ? 0 : copy.doneBytes / copy.totalBytes
    const speed =
      copy.elapsedMs > 0 ? `, ${formatBytes(Math.round((1000 * copy.fetchedBytes) / copy.elapsedMs))}/s` : ''
    const bytes = `${formatBytes(copy.doneBytes)} of ${formatBytes(copy.totalBytes)}`
    return `${bar(share)} state: ${bytes}${speed}, from ${formatCount(copy.sources, 'peer')}`
  }
  if (target > seq)
    return `${bar((seq - from) / (target - from))} ledgers: ${seq} of ${target}${timeLeft.describe(seq, target)}`
  if (backlog > 2) return `${bar(0)} ${backlog} ledgers to execute`
  // A new node counts as diverged until it has the agreed state, which is no fault.
  return `ledger ${seq}, ${sync === 'diverged' ? 'waiting for the state' : sync}`
}

/** Shows the node's progress, and resolves when the node has caught up. */
async function followProgress(node: () => RunningNode): Promise<void> {
  const from = node().progress().seq
  const timeLeft = new TimeLeft()
  let printedMs = 0
  for (let isSynced = false; !isSynced;) {
    await delay(POLL_MS, undefined, { ref: false })
    const progress = node().progress()
    const { sync, copy, seq, target, backlog } = progress
    isSynced = sync === 'synced' && copy === null && seq >= target && backlog <= 2
    const line = describeProgress(progress, from, timeLeft)
    if (process.stderr.isTTY === true) process.stderr.write(`\r\x1b[K${line}${isSynced ? '\n' : ''}`)
    else if (isSynced || performance.now() - printedMs > LINE_MS) {
      printedMs = performance.now()
      printNote(line)
    }
  }
}

/** Reports the approvals that are still missing, until the node is a validator. */
async function followAdmission(node: () => RunningNode, publicKey: string): Promise<void> {
  for (let said = ''; ; await delay(ADMISSION_POLL_MS, undefined, { ref: false })) {
    const { role, pending } = node().admin.config()
    if (role === 'validator') return printLine('The node is a validator now.')
    const change = pending.find(({ wish: approval }) => approval.kind === 'add-validator' && approval.key === publicKey)
    if (change === undefined || change.supporters.length >= change.needed || describeSupport(change) === said) continue
    said = describeSupport(change)
    printLine(`${said}. Their operators run: hp-p2p unl add <dir> ${publicKey}`)
  }
}

/** Each address names the inviter's key, so no other node can answer in its place. */
export async function addressesOf({ addresses, inviter }: Invitation): Promise<string[]> {
  const { toPeerId } = await import('../../network/index.ts')
  return addresses.map((address) => `${address}/p2p/${toPeerId(inviter)}`)
}

async function joinAny(addresses: string[], options: Omit<JoinOptions, 'address'>): Promise<Joined> {
  const { prepareJoin, prepareRejoin } = await loadNode()
  const prepare = (await isContractDir(options.dir)) ? prepareRejoin : prepareJoin
  return await tryAddresses(addresses, (address) => prepare({ ...options, address }), printNote)
}

function announceWait(key: string, isListed: boolean, { start }: JoinCommandOptions): void {
  const lines = [
    `The network is closed. This node waits to be admitted, with the key ${key}`,
    'Send that key to the operator of a validator, who runs one of these:',
    `  hp-p2p unl add <dir> ${key}      to make it a validator`,
    `  hp-p2p peers admit <dir> ${key}  to make it an observer`,
    ...(isListed
      ? []
      : ['That node does not list who waits. On release 0.12, `peers admit` must come before `unl add`.']),
    ...(start ? [] : ['It becomes a validator only once it runs.']),
    'If you stop this command, repeat it with the same directory, and the node keeps its key.'
  ]
  printLine(lines.join('\n'))
}

async function runJoin(dir: string, given: string, options: JoinCommandOptions): Promise<void> {
  const invitation = isInvitation(given) ? parseInvitation(given) : undefined
  const addresses = invitation === undefined ? [nodeAddress(given)] : await addressesOf(invitation)
  const network = options.network ?? (invitation === undefined ? null : networkIdIn(invitation))
  const isCandidate = invitation !== undefined && !invitation.isForObserver
  // Any observer may become a validator, so it keeps a validator's history from the start.
  const history = options.history ?? 'full'
  let hasWaited = false
  const aborting = new AbortController()
  const release = onStopSignal((name) => {
    if (aborting.signal.aborted && URGENT_SIGNALS.includes(name)) exitNow(EXIT.failed)
    aborting.abort(
      new CliError(hasWaited ? 'stopped: the same command goes on with the same key' : 'stopped: no node was made')
    )
  }, NODE_STOP_SIGNALS)
  const { peerport, tcpport, pubport, hpport, name } = options
  const keys = { peerport, tcpport, pubport, hpport, name }
  const chosen = Object.fromEntries(Object.entries(keys).filter(([, value]) => value !== undefined))
  const joined = await joinAny(addresses, {
    dir,
    invitation,
    network,
    recoveries: options.recovery,
    history,
    isFromGenesis: options.history === 'full',
    takesPeersHistory: options.history === undefined,
    waiting: {
      name: name ?? nameAfterHost(),
      forMs: 1000 * (options.wait ?? Number.POSITIVE_INFINITY),
      onRefused: (key, isListed) => {
        hasWaited = true
        announceWait(key, isListed, options)
      },
      onUnreachable: (words) => printNote(`still waiting: ${printable(words)}`)
    },
    config: chosen,
    decide: (program) => decideOnNeeds(program, options),
    willStart: options.start,
    log: createLogger(options.loglevel ?? 'error', process.stderr),
    signal: aborting.signal,
    onStep: (step) => printNote(printable(step))
  })
    .catch((error: Error & { code?: unknown }) => {
      throw error.code === 'unreachable' ? new CliError(error.message, EXIT.notReachable) : error
    })
    .finally(release)
  await saveDefaultName(dir)
  for (const warning of joined.warnings) printNote(`warning: ${printable(warning)}`)
  // Until the node has caught up, its ledgers may name former validators, whose id nobody should pin.
  const fullId = network === joined.networkId ? null : network
  const networkField: Field = [
    'network id',
    fullId ?? `${joined.networkId}-… (the rest is known once the node has caught up)`
  ]
  // A mistake in the settings is reported when the node starts.
  const config = await loadConfig(dir, { checkFiles: false }).catch(() => null)
  printFields([
    ['directory', dir],
    ['public key', joined.publicKey],
    ...(fullId === null && options.start ? [] : [networkField]),
    ['contract id', joined.contractId],
    ['contract', joined.contractHash],
    ['name', describeOwnName(config?.network.name)],
    ['user port', `${config?.users.port ?? '-'}`]
  ])
  if (network === null) {
    printNote(
      `Only ${addresses[0]} vouches for this network. Compare the network id and the contract with another operator. To make join check the id, get it from that operator, and add --network ID`
    )
  }
  printNote(describeHistory(joined))
  if (joined.awaitedFrom !== undefined)
    printNote(
      `It fetches the ledgers before ${joined.base + 1} in the background. Keep the nodes that have them until \`hp-p2p status\` no longer shows that.`
    )
  warnOfHistory(joined)
  if (joined.isClosed)
    printNote('The network is closed, so this node also takes only validators and the nodes that they admit.')
  const goal = isCandidate ? 'asks to become a validator' : 'follows as an observer'
  if (!options.start) return printLine(`Next: \`hp-p2p run ${shellWord(dir)}\`; it copies the state and ${goal}.`)
  printNote(`Ctrl-C stops the node, and \`hp-p2p run ${shellWord(dir)}\` starts it again.`)
  let current: RunningNode | null = null
  await runNode(dir, {
    loglevel: options.loglevel ?? 'warn',
    onStarted: (node) => {
      const isFirst = current === null
      current = node
      if (!isFirst) return
      void followProgress(() => current as RunningNode).then(async () => {
        if (fullId === null) printLine(`The network's id is ${(current as RunningNode).admin.status().fullNetworkId}`)
        if (isCandidate) printLine('The node has caught up, and asks the validators to admit it.')
        else if ((current as RunningNode).admin.config().role === 'observer') {
          printLine('The node follows the network as an observer. It becomes a validator once a quorum has run:')
          printLine(`  hp-p2p unl add <their directory> ${joined.publicKey}`)
        }
        await followAdmission(() => current as RunningNode, joined.publicKey)
      })
    }
  }).catch((error: unknown) => {
    // The error's remedy does not say which command comes next, and `join` cannot be repeated.
    if (current === null)
      printNote(
        `The node has joined, but cannot start. Remove the cause, and go on with \`hp-p2p run ${shellWord(dir)}\`:`
      )
    throw error
  })
}

export function addJoinCommand(program: Command): void {
  const join = program
    .command('join <dir> <address>')
    .description(
      'Join a running network: fetch its settings, contract, ledgers and state into a new directory, and run the node.'
    )
    .option('--network <id>', 'the id of the network that you expect; any other network is refused', readNetworkId)
    .addOption(nameOption())
    .addOption(recoveryOption())
    .option(
      '--history <extent>',
      `ledgers to fetch and to keep: "full", a time such as 30d, or how many of the newest (default: the other node's time if it has one, and otherwise all)`,
      readHistory
    )
  addGrantOptions(addPortOptions(join))
    .option('--wait <seconds>', 'give up if a closed network has not admitted the node by then', seconds)
    .option('--no-start', 'create the directory but do not run the node')
    .addOption(new Option('--loglevel <level>', 'what to log').choices(LOG_LEVELS))
    .addHelpText(
      'after',
      '\n<address> is that of any node, or a line from `hp-p2p invite`. Without such a line, the node waits until a closed network admits it.\nWithout <dir>, the node is made in $HP_P2P_DIR, or else in ./node. A node that has lost its hist/ joins again in its own directory, and keeps its key.\n\nExample:\n  hp-p2p join ./mynode /dns4/node.example/tcp/22860/ws/p2p/12D3KooW...\n  hp-p2p join ./mynode hpinvite1_...'
    )
    .action(runJoin)
}
