/**
 * `hp-p2p dev`, the edit-and-run loop for contract authors. It starts a local network, deploys each saved edit to it
 * (watch.ts), sends typed or piped lines to the contract, and shows what the contract prints.
 *
 * The nodes are restarted with a new state after `/reset`, and with the same state when contract.json asks for other
 * permissions, which a node reads only at startup. With `--once`, it sends the inputs to a temporary network and exits.
 */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { messageOf } from '../../base/util/thrown.ts'
import { type KeyPair, loadOrCreateKeyFile } from '../../client/node.ts'
import type { ConfirmOptions } from '../deploy/confirm-defaults.ts'
import { Cluster, runCluster } from '../devnet/cluster.ts'
import { ContractOutput } from '../devnet/contract-output.ts'
import { describeHttp } from '../devnet/http-lines.ts'
import { type Network, openNetwork } from '../devnet/network.ts'
import { userUrls } from '../devnet/ports.ts'
import { CliError, usageError } from '../errors.ts'
import { untilSignal } from '../operator/long-task.ts'
import { formatAnswer, type Line, openPrompt, type Prompt, readLines, showPlain } from '../terminal/lines.ts'
import { printable, printLine, printNote } from '../terminal/output.ts'
import { resolveKeyPair } from '../user/named-user.ts'
import { inWorkFolder } from '../work-folder.ts'
import type { AdapterChoice } from './adapters/index.ts'
import { hintOnSilence } from './adapters/index.ts'
import { adviseOnPrinted } from './advice.ts'
import { awaitColdNode } from './cold-node.ts'
import { Conversation } from './conversation.ts'
import { type DevNetworkOptions, foundingContractOf, openDevNetwork } from './dev-network.ts'
import { installProgram, UndoneError } from './install.ts'
import { MergedOutput } from './merged-output.ts'
import { refuseFailedOnLedger } from './on-ledger.ts'
import { servePage } from './page-server.ts'
import { Project } from './project.ts'
import { hasPage } from './public-folder.ts'
import { watchProject } from './watch.ts'

export interface DevOptions extends DevNetworkOptions, ConfirmOptions {
  once?: boolean
  user?: string
  adapter?: AdapterChoice
}

const RESET = '/reset'
const USER = /^\/user (.*)$/
/** A page in client/ takes the last of the first node's ten ports. */
const PAGE_PORT_OFFSET = 9

/** A bundle's source map names the folders beside bin/ too. */
const CODE_FOLDERS = ['bin', 'src', 'vendor', 'node_modules']

/** A traceback names its node's copy of a file. With the project's file instead, it is the same on all nodes. */
function withProjectPaths(line: string, { nodeDirs }: Network, folder: string): string {
  const replace = (text: string, from: string, to: string) =>
    CODE_FOLDERS.reduce((each, name) => each.split(`${from}/${name}/`).join(`${to}/${name}/`), text)
  return nodeDirs.reduce((text, dir) => replace(replace(text, dir, folder), encodeURI(dir), encodeURI(folder)), line)
}

/** One run of `dev`, which outlives the networks that `/reset` replaces. */
class DevRun {
  private readonly project: Project
  private readonly options: DevOptions
  #prompt: Prompt | null = null
  /** False if the nodes were stopped only to get other grants. */
  #isReset = false
  #hasAdvised = false
  /** The awaited line of the pipe, which outlasts a restart of the nodes. */
  #nextLine: Promise<IteratorResult<Line>> | null = null
  readonly #show = (text: string): void => (this.#prompt?.show ?? printNote)(text)
  readonly #output = new MergedOutput(this.#show)
  readonly #piped = readLines(process.stdin)

  constructor(project: Project, options: DevOptions) {
    this.project = project
    this.options = options
  }

  /** Sends the piped lines, or else the sample, to a new network. Standard output gets only the answers. */
  async test(dir: string): Promise<void> {
    const { nodes, basePort, user } = this.options
    const firstUser = user === undefined ? undefined : await resolveKeyPair(user)
    const open = (signal: AbortSignal) => {
      const prepared = foundingContractOf(this.project, this.options)
      return openNetwork({ dir, nodes, basePort, contract: undefined, prepared, hasColdNode: true, signal })
    }
    await this.#withCluster(open, async (cluster) => {
      let conversation = await Conversation.open(cluster, this.project, firstUser, showPlain)
      const changeUser = async (keyPair: KeyPair) => {
        const earlier = conversation
        await earlier.close()
        conversation = await Conversation.open(cluster, this.project, keyPair, showPlain)
        conversation.session.takeCounts(earlier.session)
        await conversation.matchAnswers()
      }
      hintOnSilence(conversation.session.events, this.project.program.manifest.settings, this.#show)
      const sayAll = async () => {
        await conversation.matchAnswers()
        let isEmpty = true
        for await (const line of process.stdin.isTTY === true ? [] : this.#piped) {
          isEmpty = false
          const next = USER.exec(line[0])?.[1]
          if (next !== undefined && user === undefined)
            printNote('note: without --user, a line with /user goes to the contract')
          if (next === undefined || user === undefined) await conversation.say(...line)
          else await changeUser(await resolveKeyPair(next.trim()))
        }
        for (const line of isEmpty ? cluster.network.sample : []) await conversation.say(line)
      }
      await Promise.race([sayAll(), cluster.waitForInterrupt()])
        .finally(() => conversation.close())
        .catch((error: unknown) => {
          cluster.signal.throwIfAborted()
          conversation.session.conclude(error)
        })
      if (this.project.program.manifest.settings?.includes('resident=true')) await awaitColdNode(cluster)
      cluster.signal.throwIfAborted()
      // This comes first, because a test that provokes a refusal accepts the exit code of the lines.
      await refuseFailedOnLedger(cluster)
      conversation.session.conclude()
    })
  }

  async develop(): Promise<void> {
    for (let next: DevNetworkOptions | null = this.options; next !== null;) {
      const options: DevNetworkOptions = next
      const { network, signal } = await this.#withCluster(
        (abort) => openDevNetwork(this.project, options, abort),
        (cluster) => this.#serve(cluster)
      )
      next = signal.aborted
        ? null
        : { ...options, nodes: network.nodes, basePort: network.basePort, reset: this.#isReset }
    }
  }

  async #withCluster(
    open: (signal: AbortSignal) => Promise<Network>,
    serve: (cluster: Cluster) => Promise<void>
  ): Promise<Cluster> {
    const network = await untilSignal(async (signal) => {
      await this.project.update(printNote, signal)
      const opened = await open(signal)
      signal.throwIfAborted()
      return opened
    })
    if (network.note !== null) printNote(network.note)
    const logs = new ContractOutput(network.nodeDirs, (line) => {
      this.#output.take(withProjectPaths(line, network, this.project.folder))
      this.#advise(line)
    })
    const cluster = new Cluster(network)
    cluster.show = this.#show
    const { once } = this.options
    try {
      await runCluster(cluster, { once, json: once }, () => serve(cluster))
    } finally {
      logs.stop()
      this.#output.forget()
    }
    return cluster
  }

  #advise(printed: string): void {
    const advice = this.#hasAdvised ? null : adviseOnPrinted(printed, this.project.program.manifest.settings)
    if (advice === null) return
    this.#hasAdvised = true
    // The rest of the traceback is read in the same turn, and belongs above the advice.
    queueMicrotask(() => {
      this.#output.flush()
      this.#show(advice)
    })
  }

  /** Returns when the cluster is interrupted, the developer asks for a reset, or the program for other grants. */
  async #serve(cluster: Cluster): Promise<void> {
    const { project, options } = this
    const { network } = cluster
    if (!network.isNew)
      await installProgram(project.program, cluster, options).catch((error: unknown) => {
        if (!(error instanceof UndoneError)) throw error
        this.#show(`${printable(error.message)}; the old program keeps running`)
      })
    const keyPair = await loadOrCreateKeyFile(join(network.dir, 'user.key'))
    const conversation = await Conversation.open(cluster, project, keyPair, (answer) =>
      this.#prompt === null ? showPlain(answer) : this.#show(formatAnswer(answer))
    )
    const { settings } = project.program.manifest
    hintOnSilence(conversation.session.events, settings, this.#show)
    const pageDir = join(project.folder, 'client')
    const page =
      !hasPage(project.program.manifest) && existsSync(join(pageDir, 'index.html'))
        ? await servePage(pageDir, userUrls(network), network.basePort + PAGE_PORT_OFFSET)
        : null
    if (page !== null) printLine(`The page is at ${page.url}`)
    for (const line of describeHttp(network, hasPage(project.program.manifest), settings)) printLine(line)
    printLine(`The state is ${network.isNew ? 'new' : 'that of the last run'}. Saved edits go to all nodes.`)
    const leaving = new AbortController()
    const watching = watchProject({ project, cluster, output: this.#output, show: this.#show, options }, leaving.signal)
    const say = (line: string, end?: string) =>
      conversation.say(line, end).catch((error: unknown) => {
        if (!leaving.signal.aborted) this.#show(printable(messageOf(error)))
      })
    try {
      const talking =
        process.stdin.isTTY === true
          ? this.#ask(cluster, say, leaving.signal)
          : this.#listen(cluster, say, leaving.signal)
      this.#isReset = await Promise.race([
        talking.then(() => true),
        watching.then(() => false),
        cluster.waitForInterrupt().then(() => false)
      ])
    } finally {
      leaving.abort()
      this.#prompt?.close()
      this.#prompt = null
      page?.close()
      await Promise.all([watching, conversation.close()])
    }
  }

  async #ask(cluster: Cluster, say: (line: string) => Promise<void>, left: AbortSignal): Promise<void> {
    const [sample = 'hello'] = cluster.network.sample
    printLine(`Type a message such as "${printable(sample)}", /read <message>, or ${RESET}. Ctrl-C stops the network.`)
    const isReset = await new Promise<boolean>((done) => {
      this.#prompt = openPrompt((line) => (line.trim() === RESET ? done(true) : void say(line)))
      void this.#prompt.ended.then(() => done(false))
    })
    if (left.aborted) return
    this.#prompt?.close()
    if (isReset) this.#show('restarting the nodes with a new state')
    else if (!cluster.signal.aborted) cluster.interrupt()
  }

  async #listen(cluster: Cluster, say: Conversation['say'], left: AbortSignal): Promise<void> {
    // Leaving a `for await` would close the pipe, whose remaining lines are meant for the next network.
    while (!left.aborted) {
      this.#nextLine ??= this.#piped.next()
      const next = await this.#nextLine
      if (next.done || left.aborted || cluster.signal.aborted) break
      this.#nextLine = null
      if (next.value[0].trim() === RESET) return
      await say(...next.value)
    }
    await cluster.waitForInterrupt()
  }
}

export async function runDev(named: string, options: DevOptions): Promise<void> {
  if (options.once && options.reset) throw usageError('--once always makes a new network: leave out --reset')
  if (!options.once && options.user !== undefined) throw usageError('--user needs --once')
  const folder = resolve(named)
  if (!existsSync(join(folder, 'contract.json'))) {
    throw new CliError(`${folder} has no contract.json: go to a project, or make one with \`hp-p2p init <dir>\``)
  }
  await inWorkFolder('dev', async (workDir) => {
    const flags = options.adapter && { adapter: options.adapter }
    const run = new DevRun(new Project(folder, join(workDir, 'contract'), flags), options)
    await (options.once ? run.test(join(workDir, 'net')) : run.develop())
  })
}
