/**
 * `hp-p2p devnet` runs a whole network on this machine, with a child process for each node. Once the nodes are ready,
 * it connects as a user and sends the contract's sample inputs (`--once`), the lines of a pipe, or typed lines.
 * ../devnet creates the directories and supervises the processes.
 */
import { fstatSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import { withTempDir } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { orElse } from '../../base/util/thrown.ts'
import type { HotPocketClient } from '../../client/node.ts'
import { loadConfig } from '../../config/index.ts'
import type { ConfirmOptions } from '../deploy/confirm-defaults.ts'
import { Cluster, runCluster } from '../devnet/cluster.ts'
import { ContractOutput } from '../devnet/contract-output.ts'
import { devkitNumber } from '../devnet/devkit.ts'
import { describeHttp, hasInstalledPage } from '../devnet/http-lines.ts'
import { type ContractInterface, interfaceOf, type Network, openNetwork } from '../devnet/network.ts'
import type { NodeProcess } from '../devnet/node-process.ts'
import { DEFAULT_NODES, NODES_MAX, userUrls } from '../devnet/ports.ts'
import { CliError, usageError } from '../errors.ts'
import { untilSignal } from '../operator/long-task.ts'
import { interfaceOption, type JsonOption, portNumber, seconds, wholeNumber } from '../options.ts'
import {
  ADAPTER_HINT,
  type AdapterFlags,
  acceptDefaultsOption,
  adapterOf,
  adapterOption,
  adapterOptionsOption,
  binargsOption,
  hintOnSilence,
  isAdapter,
  mayNeedAdapter
} from '../project/adapters/index.ts'
import { openInteractiveSession, sendLines, showPlain } from '../terminal/lines.ts'
import { printable, printLine, printNote, printValue } from '../terminal/output.ts'
import { connectUser } from '../user/connect.ts'
import { type Answer, SESSION_NOTICES, UserSession } from '../user/session.ts'

/** The nodes whose contract output is shown. */
type Logs = 'all' | 'none' | number

interface DevnetOptions extends JsonOption, AdapterFlags, ConfirmOptions {
  nodes?: number
  dir?: string
  contract?: string
  basePort?: number
  interface?: ContractInterface
  logs?: Logs
  once?: boolean
  timeout: number
}

function describeNetwork(cluster: Cluster): object {
  const { network, nodes } = cluster
  return {
    dir: network.dir,
    basePort: network.basePort,
    contract: network.contract,
    nodes: nodes.map((node, index) => ({ dir: node.dir, pid: node.pid, userUrl: userUrls(network, 'wss')[index] }))
  }
}

/** A `hotpocket` contract gets each input separately, and would take a line end for part of the message. */
function lineEndOf({ network }: Cluster): string {
  return interfaceOf(network) === 'hotpocket' ? '' : '\n'
}

async function settingsOf({ nodeDirs }: Network): Promise<string[] | undefined> {
  return (await loadConfig(nodeDirs[0] as string, { checkFiles: false })).contract.settings
}

async function connect(cluster: Cluster, reconnect: boolean): Promise<HotPocketClient> {
  const { network, signal } = cluster
  const settings = await settingsOf(network)
  const client = await connectUser(userUrls(network), { reconnect, notices: SESSION_NOTICES, signal })
  if (interfaceOf(network) === 'fdlist') hintOnSilence(client, settings, (text) => cluster.show(text))
  return client
}

/** Sends the contract's sample one by one; fails when an answer does not come. */
async function playSample(cluster: Cluster, options: DevnetOptions): Promise<void> {
  const client = await connect(cluster, false)
  const answers: { input: string; output: string | null; ms: number }[] = []
  let latest: Answer | null = null
  const show = (answer: Answer): void => {
    latest = answer
    if (!options.json) showPlain(answer)
  }
  const session = new UserSession(client, show, lineEndOf(cluster))
  try {
    await session.matchAnswers(options.timeout * 1000, { asksOnce: true })
    for (const input of cluster.network.sample) {
      if (!options.json) printLine(`> ${printable(input)}`)
      latest = null
      const startMs = performance.now()
      session.sendLine(input)
      await session.waitUntilSettled(options.timeout * 1000).catch(async (error: unknown) => {
        // A web server without an adapter never exits, so its execution never finishes and no input is settled.
        const isBare = interfaceOf(cluster.network) === 'fdlist' && mayNeedAdapter(await settingsOf(cluster.network))
        if (isBare && answers.length === 0 && !cluster.signal.aborted) printNote(ADAPTER_HINT)
        throw error
      })
      const answer = latest as Answer | null
      const output = answer?.kind === 'output' ? answer.text : null
      answers.push({ input, output, ms: Math.round((performance.now() - startMs) * 10) / 10 })
      if (output !== null) continue
      printNote(await (cluster.nodes[0] as NodeProcess).explainFailure())
      const why = answer === null ? 'the contract gave no output' : answer.text
      throw new CliError(`${JSON.stringify(input)} was not answered: ${why}`)
    }
  } catch (error) {
    cluster.signal.throwIfAborted()
    session.conclude(error)
  } finally {
    await client.close()
    if (options.json) printValue({ ...describeNetwork(cluster), answers })
  }
  session.conclude()
}

async function talk(cluster: Cluster): Promise<void> {
  const client = await connect(cluster, true)
  printNote('Type a line to send it to the contract; Ctrl-C or Ctrl-D stops the network.')
  const { prompt } = openInteractiveSession(client, lineEndOf(cluster))
  cluster.show = prompt.show
  await Promise.race([prompt.ended, cluster.waitForInterrupt()])
  cluster.show = printNote
  prompt.close()
  if (!cluster.signal.aborted) cluster.interrupt()
  await client.close()
}

async function pipe(cluster: Cluster, options: DevnetOptions): Promise<void> {
  const client = await connect(cluster, true)
  try {
    const session = new UserSession(client, showPlain, lineEndOf(cluster))
    const sending = session.learnRate().then(() => sendLines(session, process.stdin, options.timeout * 1000))
    sending.catch(() => {})
    await Promise.race([sending, cluster.waitForInterrupt().then(() => session.conclude())])
  } finally {
    process.stdin.destroy()
    await client.close()
  }
}

/** A pipe or a file on stdin holds inputs for the contract. With /dev/null or a closed stdin, the network just runs. */
function hasPipedInput(): boolean {
  const info = orElse(() => fstatSync(0), null)
  return info !== null && (info.isFIFO() || info.isFile() || info.isSocket())
}

async function serve(cluster: Cluster, options: DevnetOptions): Promise<void> {
  if (options.once) return playSample(cluster, options)
  if (options.json) printValue(describeNetwork(cluster))
  if (options.json) return cluster.waitForInterrupt()
  if (hasPipedInput()) return pipe(cluster, options)
  const { network } = cluster
  const hasPage = hasInstalledPage(network.nodeDirs[0] as string)
  for (const line of describeHttp(network, hasPage, await settingsOf(network))) printLine(line)
  return process.stdin.isTTY === true ? talk(cluster) : cluster.waitForInterrupt()
}

function parseLogs(text: string): Logs {
  if (text === 'all' || text === 'none') return text
  if (/^[1-9]\d?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be all, none, or the number of a node.')
}

/** Returns the directories of the nodes whose contract output is shown. */
function chooseLogs(network: Network, options: DevnetOptions, showsErrors: boolean): string[] {
  const isShown = interfaceOf(network) === 'hotpocket' && !options.json
  // An unmodified program says on standard error what is wrong with a message, or why it does not start.
  const usual = showsErrors && !options.json ? 1 : 'none'
  const logs = options.logs ?? (isShown ? (devkitNumber('HP_DEFAULT_NODE', network.nodes) ?? 'all') : usual)
  if (typeof logs === 'string') return logs === 'all' ? network.nodeDirs : []
  if (logs > network.nodes) throw usageError(`--logs ${logs}: this network has ${formatCount(network.nodes, 'node')}`)
  return network.nodeDirs.slice(logs - 1, logs)
}

function runDevnet(options: DevnetOptions): Promise<void> {
  const run = (dir: string) => runIn(dir, options)
  return options.dir === undefined ? withTempDir(join(tmpdir(), 'hp-devnet-'), run) : run(resolve(options.dir))
}

async function runIn(dir: string, options: DevnetOptions): Promise<void> {
  const { contract } = options
  if (contract === undefined && (options.adapter ?? options.binargs) !== undefined)
    throw usageError('--adapter and --binargs need --contract with the program')
  if (contract === undefined && options.adapterOption !== undefined)
    throw usageError('--adapter-option needs --contract with the program')
  if (options.interface === 'hotpocket' && isAdapter(options.adapter))
    throw usageError('an adapter has the interface fdlist: leave out --interface')
  const network = await untilSignal(async (signal) => {
    const opened = await openNetwork({ ...options, dir, flags: options, signal })
    signal.throwIfAborted()
    return opened
  })
  const what = `${formatCount(network.nodes, 'node')} in ${dir}, ports from ${network.basePort}`
  const history = network.isNew ? '' : ', with their ledgers'
  const kept = options.dir === undefined ? ', removed at the end (--dir keeps a network)' : history
  const about = network.description === '' ? '' : `: ${printable(network.description)}`
  if (!options.json) printLine(`${what}${kept}\ncontract ${network.contract}${about}`)
  if (network.note !== null) printNote(network.note)
  const adapter = adapterOf(await settingsOf(network))
  const output = new ContractOutput(chooseLogs(network, options, adapter !== undefined), (line) => cluster.show(line))
  const cluster = new Cluster(network)
  await runCluster(cluster, options, () => serve(cluster, options)).finally(() => output.stop())
}

export function addDevnetCommand(program: Command): void {
  program
    .command('devnet')
    .description(
      'Run a whole network on this machine, one process per node, and send the lines that you type to its contract.'
    )
    .option('-n, --nodes <n>', `number of nodes (default ${DEFAULT_NODES}; 3 for hotpocket)`, wholeNumber(1, NODES_MAX))
    .option(
      '--dir <dir>',
      'keep the network in this directory, or start the one that is there (default: a temporary directory)'
    )
    .option(
      '--contract <name>',
      'an example, an executable, or a folder with a contract.json (default echo, or what the network has)'
    )
    .addOption(adapterOption())
    .addOption(adapterOptionsOption())
    .addOption(binargsOption())
    .addOption(acceptDefaultsOption())
    .option(
      '--base-port <port>',
      'the first port; each node takes ten, or two with hotpocket (default: free ones; 8081 with hotpocket)',
      portNumber
    )
    .addOption(
      interfaceOption(
        'with hotpocket, --contract is a folder as for hpdevkit, and replaces the ledgers and state in --dir'
      )
    )
    .option(
      '--logs <node>',
      'show what the contract prints: all, none, or the number of a node (default none; 1 with an adapter; all for hotpocket)',
      parseLogs
    )
    .option('--once', "send the contract's sample inputs, print the answers, and stop")
    .option('--timeout <seconds>', 'give up when nothing has been executed for this long', seconds, 30)
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      '\nExample:\n  hp-p2p devnet -n 4 --dir ./net --contract counter\n  hp-p2p devnet --contract /usr/bin/bc --adapter stdio\n  hp-p2p devnet --contract factor --adapter stdio --adapter-option input=arguments\n  hp-p2p devnet --interface hotpocket --contract dist/'
    )
    .action(runDevnet)
}
