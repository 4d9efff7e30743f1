/**
 * The test bench of `hp-p2p check`. Each experiment creates a fresh node directory and a `ScratchNode` for each
 * world (simulated environment), executes the given ledgers in all of them in lockstep, and removes the directories.
 * Two worlds can exchange messages on the party line, the channel between a contract's instances on different nodes.
 */
import { join } from 'node:path'
import {
  ADAPTER_FILE,
  type AdaptedCommand,
  type AdapterOptions,
  adaptedOf,
  MIRROR_FOLDER,
  toArguments
} from '../../../adapters/index.ts'
import type { ConsensusConfig, PublicKey } from '../../../base/model/index.ts'
import { WIRE } from '../../../base/model/wire.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import {
  type CreateOptions,
  contractPaths,
  createContractDir,
  loadConfig,
  type NodeConfig,
  variableOf
} from '../../../config/index.ts'
import { type Execution, findSandboxLack, type SandboxFact } from '../../../contract/index.ts'
import { listOwnFiles } from '../../../contract/run/own-files.ts'
import { ScratchNode, type ScratchRun } from '../scratch-node.ts'
import { Browser, takePrinted } from './adapters/index.ts'
import { Progress } from './progress.ts'
import { keysOf, type Step } from './scenario.ts'
import { startInWorld } from './start-in-world.ts'
import { SEEDS, type World } from './world.ts'

/** This is probed once, before the first contract runs. */
let machineLack: Promise<string | null> | undefined

type Command = Pick<CreateOptions, 'binary' | 'binargs' | 'extra'>

/** Makes the node directory of one validator, and returns its config. */
export type Site = (dir: string, node: number) => Promise<NodeConfig>

/** The contract under test. */
export interface Subject extends Command {
  /** Places that hold data although their names say otherwise: logs of databases, and what take-back.ts has found. */
  kept?: readonly string[]
  /** The user of each input, if the developer has named any. */
  senders?: readonly PublicKey[]
  /** Puts the program and the initial state into a new node directory. */
  install(dir: string, node: number): Promise<void>
  /** Takes the unchanged bin/ out of a directory that is about to be removed. */
  giveBack?(dir: string): Promise<void>
}

/** The contract of an existing node, which gets stored ledgers as they are. */
interface StoredSubject extends Command, Pick<Subject, 'senders' | 'kept'> {
  site: Site
}

export const settingsOf = ({ extra }: Command): string[] => [extra?.binsettings ?? []].flat().map(String)
export const isWebServer = (subject: Command): boolean => settingsOf(subject).includes('adapter=http')

export const adaptedCommandOf = ({ binargs }: Command): AdaptedCommand | null =>
  adaptedOf({ args: [binargs ?? []].flat() })

/** The same program with further options of its adapter, if it has one. */
export function withOptions<Program extends Command>(program: Program, more: Partial<AdapterOptions>): Program {
  const command = adaptedCommandOf(program)
  if (command === null) return program
  return {
    ...program,
    binargs: [ADAPTER_FILE, ...toArguments({ ...command, options: { ...command.options, ...more } })]
  }
}

/** The results of one ledger in each world of an experiment. */
export interface StepResults {
  step: Step
  execution: Execution
  /** The node of the first world, whose state is the one after this ledger. */
  node: ScratchNode
  runs: ScratchRun[]
  /** What the contract printed in the first world. */
  printed: string
}

export interface Bench {
  node: ScratchNode
  executionOf(step: Step): Execution
  /** With `restarts`, a resident program starts anew for this ledger. Without `isKept`, its writes are rolled back. */
  execute(step: Step, how: { restarts: boolean; isKept: boolean }): Promise<ScratchRun>
}

interface Participant {
  world: World
  node: ScratchNode
  installed: string[]
  /** Each world gives out its own session ids. */
  browser: Browser | null
  /** What the contract has printed in the last ledger. */
  printed?: string
}

/** Runs a contract from its initial state in one world, or in two that share a party line. */
export class Lab {
  readonly subject: Subject | StoredSubject
  readonly dir: string
  /** Each round of a check has other random bytes. */
  readonly round: number
  readonly signal: AbortSignal
  readonly progress: Progress
  readonly validators = [keysOf('node 0'), keysOf('node 1')] as const
  /** This is known after the first experiment. */
  sandbox: SandboxFact | null = null
  /** Why this machine has no sandbox, if that has made the lab turn it off. */
  sandboxLack: string | null = null
  /** Also known after the first experiment. Without the ptrace tracer, the worlds differ in fewer properties. */
  hasTracer = false
  /** Files from this second on belong to the check. The kernel's clock for files lags a little. */
  readonly #sinceS = Math.floor(Date.now() / 1000) - 1
  #step!: Step

  constructor(
    subject: Subject | StoredSubject,
    dir: string,
    round: number,
    signal: AbortSignal,
    progress = new Progress()
  ) {
    this.subject = subject
    this.dir = dir
    this.round = round
    this.signal = signal
    this.progress = progress
  }

  /** A lab like this one for another program. */
  for(subject: Subject | StoredSubject): Lab {
    return new Lab(subject, this.dir, this.round, this.signal, this.progress)
  }

  /**
   * Yields each ledger's results. Their changed content stays readable after the experiment. A step is taken only when the
   * caller has seen the results before it.
   *
   * @param onBegin gets the node of the first world before the first ledger
   */
  async *run(
    worlds: readonly World[],
    steps: Iterable<Step>,
    onBegin?: (node: ScratchNode) => void
  ): AsyncGenerator<StepResults> {
    const participants: Participant[] = []
    try {
      for (const world of worlds) participants.push(await this.#open(world))
      const nodes = participants.map(({ node }) => node)
      const first = nodes[0] as ScratchNode
      connect(nodes)
      let config = await this.#begin(first)
      onBegin?.(first)
      for (const step of steps) {
        this.#step = step
        for (const { state } of step.prepare === undefined ? [] : nodes) {
          step.prepare?.(state.stateDir)
          await state.commit((await state.scan()).root)
        }
        const execution = { unl: config.unl, config, ...step }
        const pending = participants.map((participant) => this.#execute(participant, execution))
        // No directory may be removed while the other contract still runs.
        await Promise.allSettled(pending)
        const runs = await Promise.all(pending)
        this.progress.advance()
        yield { step, execution, node: first, runs, printed: participants[0]?.printed ?? '' }
        config = runs[0]?.result.parts.config ?? config
      }
    } finally {
      for (const { node } of participants) await this.#close(node)
      for (const { folder } of worlds) await removeTree(join(this.dir, folder), this.dir)
    }
  }

  /** Lends one node to an experiment that chooses each ledger by the results of the earlier ones. */
  async withNode<Result>(world: World, work: (bench: Bench) => Promise<Result>): Promise<Result> {
    let node: ScratchNode | undefined
    try {
      const participant = { ...(await this.#open(world)), browser: null }
      node = participant.node
      const config = await this.#begin(node)
      const executionOf = (step: Step): Execution => ({ ...step, unl: config.unl, config })
      const execute: Bench['execute'] = (step, { restarts, isKept }) => {
        this.#step = step
        return this.#execute(participant, { ...executionOf(step), ...(restarts && { continues: false }) }, isKept)
      }
      return await work({ node, executionOf, execute })
    } finally {
      if (node !== undefined) await this.#close(node)
      await removeTree(join(this.dir, world.folder), this.dir)
    }
  }

  async #close(node: ScratchNode): Promise<void> {
    const { subject } = this
    const wasReadOnly = node.runner.sandbox.active
    await node.close()
    if (wasReadOnly && 'giveBack' in subject) await subject.giveBack?.(node.dir)
  }

  /** Notes what this machine offers, and returns the config of the first ledger. */
  async #begin({ runner, config: { consensus } }: ScratchNode): Promise<ConsensusConfig> {
    this.sandbox = runner.sandbox
    this.hasTracer ||= await runner.canTrace()
    // A network moves to the newest wire version by itself, and its contract can then emit events.
    return consensus.interface === 'hotpocket' ? consensus : { ...consensus, wireVersion: WIRE.newest }
  }

  async #open(world: World): Promise<Participant> {
    const { subject } = this
    const dir = join(this.dir, world.folder)
    const config = await ('site' in subject ? subject.site(dir, world.node) : this.#create(subject, dir, world.node))
    // An adapter finds late writes by the real times of files. Its program gets agreed times anyway.
    const isAdapter = settingsOf(subject).some((setting) => setting.startsWith('adapter='))
    const filesSinceS = isAdapter ? Number.MAX_SAFE_INTEGER : this.#sinceS
    const now = () => (this.hasTracer ? { ...this.#step, filesSinceS } : null)
    // All nodes had the same descriptors for a stored ledger, so those cannot be why their results differed.
    const shiftsDescriptors = world.shiftsDescriptors && !('site' in subject)
    const inWorld = startInWorld({ ...world, shiftsDescriptors, seed: world.seed + this.round * (SEEDS + 1) }, now)
    const browser = isWebServer(subject) && !('site' in subject) ? new Browser() : null
    // A node loses the program's private copy of bin/ (adapters/mirror.ts) only together with the adapter that has made it.
    const installed = [...listOwnFiles(dir), ...(isAdapter ? [MIRROR_FOLDER] : [])]
    const node = await ScratchNode.open(config, { dir, intercept: inWorld })
    return { world, browser, installed, node }
  }

  async #create({ senders: _, ...subject }: Subject, dir: string, node: 0 | 1): Promise<NodeConfig> {
    const unl = this.validators.map(({ publicKey }) => publicKey)
    const counted = isWebServer(subject) ? withOptions(subject, { announce: true }) : subject
    // These nodes give out no receipts, so the salt need not be secret.
    const extra = { patchsalt: 'scratch', ...counted.extra }
    // The command's variables are meant for the real node.
    await createContractDir(dir, { ...counted, extra, keys: this.validators[node], unl, variables: {} })
    await subject.install(dir, node)
    // These nodes have throwaway keys and no users, so they run on any machine.
    machineLack ??= findSandboxLack(dir)
    this.sandboxLack = await machineLack
    return await loadConfig(dir, { variables: this.sandboxLack === null ? {} : { [variableOf('sandbox')]: 'off' } })
  }

  async #execute(participant: Participant, execution: Execution, isKept = true): Promise<ScratchRun> {
    const { world, node, installed, browser } = participant
    const users = browser?.withCookies(execution.users, this.#step.isSecondUser) ?? execution.users
    const run = await node.execute({ ...execution, users, ...(world.isCold && { continues: false }) }, this.signal)
    participant.printed = await takePrinted(node, contractPaths(node.dir).log, this.progress)
    browser?.take(run.outcome.outputs)
    await run.result.save(node.state.stateDir)
    await (run.status === 'ok' && isKept ? node.state.commit(run.stateRoot) : node.state.rollback())
    const lost = world.losesPrivateFiles ? listOwnFiles(node.dir).filter((name) => !installed.includes(name)) : []
    for (const name of lost) await removeTree(join(node.dir, name), this.dir)
    return run
  }
}

/** Says what this machine could not vary. */
export function describeLimits({ hasTracer, sandbox, sandboxLack }: Lab): string[] {
  const notes: string[] = []
  if (!hasTracer) {
    notes.push(
      'the clock, process ids, host name and directory order were not varied: that needs ptrace, Linux 5.3, ' +
        'and x86-64 or ARM64'
    )
  }
  if (sandbox?.active === false) {
    notes.push(`the contract ran without a sandbox, so fewer causes can be named: ${sandboxLack ?? 'it is off'}`)
  }
  return notes
}

function connect(nodes: readonly ScratchNode[]): void {
  for (const { runner, config } of nodes) {
    runner.setNplPeers(() => config.consensus.unl)
    runner.onNpl = (message) => {
      // The copy is delivered in a later turn, as a message from the network would be.
      const received = { ...structuredClone(message), sender: config.keys.publicKey }
      for (const other of nodes) setImmediate(() => other.runner.deliverNpl(received))
    }
  }
}
