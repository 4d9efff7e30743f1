import type { Logger } from 'pino'
import type { ProposalMessage } from '../../../src/base/codec/index.ts'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import type { ConsensusConfig, Ledger, Proposal, PublicKey } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import type { NodeError } from '../../../src/base/util/node-error.ts'
import type { NodeConfig } from '../../../src/config/index.ts'
import { DEFAULT_USER_LIMITS } from '../../../src/config/user-limits.ts'
import type { Execution } from '../../../src/contract/index.ts'
import type { HotPocketNode } from '../../../src/node/node.ts'
import type { Hub } from './hub.ts'
import type { Program } from './program.ts'
import { runIn } from './running.ts'
import type { SimNetwork } from './sim-network.ts'
import { type Machine, SimProcess } from './sim-process.ts'
import type { Conduct } from './sim-runner.ts'
import type { SimUserServer, UserEvents } from './sim-users.ts'
import { createPlatform } from './stand-ins.ts'

export type CrashKind = 'kill' | 'power'

export interface NodeEvents {
  /** A closed ledger is in the store of this node, and on its way to the contract. */
  onLedger: (node: WholeNode, ledger: Ledger) => void
  onUp: (node: WholeNode) => void
  onLog: (node: WholeNode, level: string, message: string) => void
  onExecution: (node: WholeNode, execution: Execution) => void
  conductOf: (node: WholeNode, seq: number) => Conduct
  users: (node: WholeNode) => UserEvents
  /** A Byzantine node's software has checked a proposal of another node. */
  onProposal: (node: WholeNode, proposal: Proposal, message: ProposalMessage) => void
  /** The node could not start, or had to stop. */
  onFailed: (node: WholeNode, error: Error) => void
  onUncaught: (node: WholeNode, error: unknown) => void
}

export const DIR = '/node'
export const HIST_PATH = `${DIR}/hist`
export const STATE_PATH = `${DIR}/state`
export const JOURNAL_PATH = `${HIST_PATH}/journal`
export const LEDGERS_PATH = `${HIST_PATH}/ledgers`

/** One node with all that it is made of: the sources of the node, in one process after another on one machine. */
export class WholeNode {
  readonly index: number
  readonly keys: KeyPair
  readonly machine: Machine
  node: HotPocketNode | null = null
  users: SimUserServer | null = null
  network: SimNetwork | null = null
  /** It has started and has not stopped. */
  isUp = false
  isStopping = false
  lives = 0
  /** The newest wire version of the installed release, which the next process runs. */
  wire: number = WIRE.newest
  /** It is Byzantine: who speaks beside it with its key wants to know what it hears. */
  isWatched = false
  readonly #program: Program
  readonly hub: Hub
  #config: NodeConfig
  readonly events: NodeEvents
  #process: SimProcess | null = null

  constructor(
    index: number,
    keys: KeyPair,
    machine: Machine,
    around: { program: Program; hub: Hub; consensus: ConsensusConfig; history: number; events: NodeEvents }
  ) {
    this.index = index
    this.keys = keys
    this.machine = machine
    this.#program = around.program
    this.hub = around.hub
    this.events = around.events
    this.#config = configOf(keys, around.consensus, around.history)
    machine.files.add(DIR, 'dir', 0o755)
    machine.files.add(`${DIR}/hist`, 'dir', 0o755)
    machine.files.syncAll()
  }

  get publicKey(): PublicKey {
    return this.keys.publicKey
  }
  /** A process runs, be it that it is still starting. */
  get isRunning(): boolean {
    return this.#process !== null
  }
  get name(): string {
    return `n${this.index}`
  }

  /** Takes effect at the next start. */
  keepAll(): void {
    this.#config = { ...this.#config, history: 'full' }
  }

  start(): void {
    if (this.#process !== null) return
    this.lives++
    const process = new SimProcess(this)
    this.#process = process
    process.onUncaught = (error) => this.events.onUncaught(this, error)
    void runIn(process, () =>
      this.#program.openNode(this.#config, this.#log(process), createPlatform(this.#program)).then(
        (node) => this.#started(process, node),
        (error: Error) => this.#ended(process, error)
      )
    )
  }

  /** Calls into the node within its present process. */
  run<T>(call: () => T): T {
    return runIn(this.#process ?? undefined, call)
  }

  /** The node stops in order. */
  stop(done: () => void): void {
    const process = this.#process
    if (process === null || !this.isUp) return
    this.isStopping = true
    void this.run(() => this.node?.lifecycle.stop())?.then(() => {
      if (this.#process !== process) return
      this.#end()
      done()
    })
  }

  crash(kind: CrashKind): void {
    this.#end()
    if (kind === 'power') this.machine.cutPower()
  }

  #end(): void {
    this.network?.vanish()
    this.#process?.kill()
    this.#process = null
    this.isUp = false
    this.isStopping = false
    this.node = null
    this.users = null
    this.network = null
  }

  #started(process: SimProcess, node: HotPocketNode): void {
    if (this.#process !== process) return
    const { lifecycle } = node
    void lifecycle.stopped.then((error) => {
      if (error !== null && process.isAlive) void lifecycle.stop().then(() => this.#ended(process, error))
    })
    this.node = node
    this.isUp = true
    this.events.onUp(this)
  }

  #ended(process: SimProcess, error: NodeError | Error): void {
    if (this.#process !== process) return
    this.#end()
    this.events.onFailed(this, error)
  }

  #log(process: SimProcess): Logger {
    const at =
      (level: string) =>
      (first: unknown, second?: string): void => {
        if (!process.isAlive) return
        const words = typeof first === 'string' ? first : `${second ?? ''} ${wordsOf(first)}`
        this.events.onLog(this, level, words)
      }
    const nothing = (): void => {}
    const log = {
      trace: nothing,
      debug: nothing,
      info: at('info'),
      warn: at('warn'),
      error: at('error'),
      fatal: at('fatal'),
      child: () => log
    }
    return log as unknown as Logger
  }
}

function wordsOf(what: unknown): string {
  const { err } = what as { err?: Error }
  return err === undefined ? JSON.stringify(what) : String(err.message)
}

function configOf(keys: KeyPair, consensus: ConsensusConfig, history: number): NodeConfig {
  const { messagesPerMinute: _, ...userLimits } = DEFAULT_USER_LIMITS
  const config = {
    dir: DIR,
    keys,
    contractId: 'simulated',
    consensus,
    network: { host: '127.0.0.1', wsPort: null, tcpPort: null, peers: [], relays: [], observers: [] },
    users: { host: '127.0.0.1', port: 1, limits: userLimits, refusedBytesPerDay: 0, tls: null },
    contract: { binary: '/bin/contract', args: [], limits: {}, sandbox: {} },
    history: history === 0 ? 'full' : history,
    logLevel: 'info',
    isValidator: consensus.unl.includes(keys.publicKey),
    warnings: []
  }
  return config as unknown as NodeConfig
}
