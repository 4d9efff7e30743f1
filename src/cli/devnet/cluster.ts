/**
 * Supervises the node processes of a local network for `devnet` and `dev`. The first Ctrl-C stops the nodes cleanly,
 * the second kills them, and the third exits without cleaning up.
 */
import { once } from 'node:events'
import { IN_DEVELOPMENT } from '../../base/util/development.ts'
import { formatCount } from '../../base/util/format.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { variableOf } from '../../config/index.ts'
import { CliError, ScriptFailure } from '../errors.ts'
import { onStopSignal, URGENT_SIGNALS } from '../signals.ts'
import { exitNow } from '../start/exit.ts'
import { printable, printLine, printNote } from '../terminal/output.ts'
import { formatTable } from '../terminal/table.ts'
import { DifferenceReports } from './difference-reports.ts'
import { warnOfLimits } from './limit-warnings.ts'
import type { Network } from './network.ts'
import { NodeProcess } from './node-process.ts'
import { userUrls } from './ports.ts'

const START_TIMEOUT_MS = 90_000
const SANDBOX = variableOf('sandbox')

/** Starts a network's nodes as child processes, and stops them on request. */
export class Cluster {
  readonly network: Network
  /** Prints reports about the nodes. An open prompt replaces it, to keep them off the line that is being typed. */
  show = printNote
  readonly nodes: NodeProcess[]
  readonly #interrupt = new AbortController()
  #died: string | null = null

  constructor(network: Network) {
    this.network = network
    // A variable holds for this run only, so the network gets its sandbox once the machine has one.
    const variables = network.sandboxLack === null ? {} : { [SANDBOX]: 'off' }
    this.nodes = network.nodeDirs.map(
      (dir) => new NodeProcess(dir, process.execPath, { ...variables, ...IN_DEVELOPMENT })
    )
    for (const node of this.nodes) void node.exited.then((how) => this.#report(node, how))
  }

  /** Aborted by the first Ctrl-C. */
  get signal(): AbortSignal {
    return this.#interrupt.signal
  }

  /** Describes the first node that exited unexpectedly. */
  get died(): string | null {
    return this.#died
  }

  #report(node: NodeProcess, how: string): void {
    if (node.isStopping) return
    this.#died ??= `the node in ${node.dir} ended (${how})`
    this.show(`the node in ${node.dir} ended (${how}); its log ends with:\n${node.tail()}`)
    const setting = this.network.sandboxLack === null ? '' : `${SANDBOX}=off `
    this.show(`To start it again, run \`${setting}hp-p2p run ${shellWord(node.dir)}\` in another terminal.`)
  }

  interrupt(): void {
    if (this.#interrupt.signal.aborted) {
      if (process.exitCode !== undefined) exitNow(1)
      // The process stays for its cleanup, such as removing the directory.
      process.exitCode = 1
      for (const node of this.nodes) node.kill()
      return
    }
    printNote('stopping the nodes; Ctrl-C kills them')
    this.#interrupt.abort()
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()))
  }

  async waitForInterrupt(): Promise<void> {
    if (!this.signal.aborted) await once(this.signal, 'abort')
  }
}

function formatNetwork({ network, nodes }: Cluster): string {
  const rows = nodes.map((node, index) => ({ node, index }))
  return formatTable(rows, [
    { title: 'node', value: ({ index }) => `node${index + 1}` },
    { title: 'for users', value: ({ index }) => userUrls(network, 'wss')[index] as string },
    { title: 'process', value: ({ node }) => String(node.pid), right: true },
    { title: 'log', value: ({ node }) => node.logPath, wraps: true }
  ])
}

/** Waits until the nodes are ready, calls `serve`, and stops the nodes. Signals interrupt the cluster meanwhile. */
export async function runCluster(
  cluster: Cluster,
  options: { json?: boolean; once?: boolean; dir?: string },
  serve: () => Promise<void>
): Promise<void> {
  const differences = new DifferenceReports(
    cluster.nodes,
    (text) => cluster.show(text),
    options.once && options.dir === undefined
  )
  warnOfLimits(cluster.nodes, (text) => cluster.show(text))
  // A closed terminal or pipe (`devnet | head`) is no failure, and may be reported more than once.
  let isLeft = false
  const leave = () => {
    isLeft = true
    if (!cluster.signal.aborted) cluster.interrupt()
  }
  const release = onStopSignal((name) => {
    if (name === 'SIGHUP') leave()
    else if (URGENT_SIGNALS.includes(name) || !cluster.signal.aborted) cluster.interrupt()
  })
  const { stdout } = process
  const listeners = stdout.listeners('error') as (() => void)[]
  stdout.removeAllListeners('error').on('error', leave)
  try {
    const startMs = performance.now()
    const [status] = await Promise.all(
      cluster.nodes.map((node) => node.waitUntilReady(START_TIMEOUT_MS, cluster.signal))
    )
    if (!options.json) {
      printLine(
        `${formatCount(cluster.nodes.length, 'node')} ready in ${((performance.now() - startMs) / 1000).toFixed(1)} s`
      )
      printLine(formatNetwork(cluster))
    }
    const unconfined = status?.conditions.find(({ code }) => code === 'no-sandbox')
    const { sandboxLack } = cluster.network
    if (sandboxLack !== null)
      printNote(
        printable(`warning: [no-sandbox] the contract runs without a sandbox, with your rights: ${sandboxLack}`)
      )
    else if (unconfined !== undefined)
      printNote(printable(`warning: [${unconfined.code}] ${unconfined.cause} -> ${unconfined.remedy}`))
    await serve()
    if (options.once && cluster.died !== null) throw new CliError(cluster.died)
  } catch (error) {
    if (!cluster.signal.aborted || (error instanceof ScriptFailure && !isLeft)) throw error
    if (options.once && !isLeft) throw new CliError('interrupted')
  } finally {
    await differences.settled(cluster.signal)
    await cluster.stop()
    release()
    stdout.off('error', leave)
    for (const listener of listeners) stdout.on('error', listener)
  }
}
