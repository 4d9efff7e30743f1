/**
 * A network of whole nodes in this process, on the machines of test/sim/whole but without its drawn faults.
 *
 * - Time passes only while a test awaits a call of this file, so each run takes the same course.
 * - The nodes run the contract of test/sim/whole/contract.ts. Its answer is the ledger, the UNL, its count and the input.
 * - An error that a node does not catch, or a node that ends by itself other than to restart, fails the next wait.
 */
import type { ConsensusConfig, Ledger } from '../../src/base/model/index.ts'
import { QUIET_ROUNDTIME_MS } from '../../src/base/model/pace.ts'
import { WIRE } from '../../src/base/model/wire.ts'
import type { NodeStatus } from '../../src/operator/admin-api/index.ts'
import type { UserNotice } from '../../src/users/index.ts'
import { PATIENCE_MS } from '../helpers/wait.ts'
import { Clock } from '../sim/clock.ts'
import { Random } from '../sim/random.ts'
import { Hub, NO_FAULTS } from '../sim/whole/hub.ts'
import { releaseJoinedSignals } from '../sim/whole/joined-signals.ts'
import { loadProgram, type Program } from '../sim/whole/program.ts'
import { keyPairOf, SimSigner } from '../sim/whole/quick-keys.ts'
import { followPromises } from '../sim/whole/running.ts'
import { Machine } from '../sim/whole/sim-process.ts'
import type { Conduct } from '../sim/whole/sim-runner.ts'
import type { SimUser } from '../sim/whole/sim-users.ts'
import { takeTurns } from '../sim/whole/turns.ts'
import { WholeNode } from '../sim/whole/whole-node.ts'
import { BaseCluster, type ClusterNode, type ClusterUser } from './base.ts'

export interface SimulatedOptions {
  /** Validators; default 4. */
  nodes?: number
  /** Further nodes that are not in the UNL. */
  observers?: number
  consensus?: Partial<ConsensusConfig>
  /** The number of ledgers that each node keeps; default all. */
  history?: number
}

const POLL_MS = 50
const TAIL_LINES = 15
const ignore = (): void => {}

const CONSENSUS = {
  threshold: 75,
  roundtimeMs: QUIET_ROUNDTIME_MS,
  minRoundtimeMs: 0,
  ledgerInputBytes: 1_000_000,
  userOutputBytes: 100_000,
  ledgerOutputBytes: 1_000_000,
  nplBytes: 1000,
  execTimeoutMs: 30_000,
  listeners: 4096,
  wireVersion: WIRE.newest
}

/** The clock of all machines, and the first failure on any of them. */
class Simulation {
  readonly clock = new Clock()
  readonly random = new Random(1)
  #failure: unknown

  readonly fail = (error: unknown): void => {
    this.#failure ??= error
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs + ms
    await takeTurns(() => this.clock.step(untilMs))
    if (this.#failure !== undefined) throw this.#failure
  }

  async waitUntil<T>(
    what: string,
    condition: () => T | Promise<T>,
    describe: () => string | Promise<string>,
    timeoutMs = PATIENCE_MS
  ): Promise<NonNullable<T>> {
    for (const endMs = this.clock.nowMs + timeoutMs; this.clock.nowMs <= endMs; await this.pass(POLL_MS)) {
      const result = await condition()
      if (result !== null && result !== undefined && result !== false) return result
    }
    throw new Error(`waited ${timeoutMs / 1000} simulated seconds for: ${what}\n${await describe()}`)
  }
}

export class SimulatedNode implements ClusterNode {
  /** Has the machine with its disk and its clock. */
  readonly whole: WholeNode
  /** How its next executions go. */
  readonly conduct: Conduct = {
    stepMs: 1,
    crashes: false,
    differs: false,
    accent: null,
    word: null,
    kill: null,
    request: undefined,
    marked: null,
    onContinued: null
  }
  /** Each ledger that it has stored, in all its starts. */
  readonly ledgers: Ledger[] = []
  readonly users = new Map<string, SimulatedUser>()
  readonly #log: string[] = []
  readonly #simulation: Simulation

  constructor(
    index: number,
    simulation: Simulation,
    around: { program: Program; hub: Hub; consensus: ConsensusConfig; history: number }
  ) {
    const { clock, random, fail } = simulation
    this.#simulation = simulation
    const machine = new Machine({ clock, random, diskFactor: 1, rate: 1, skewMs: 0 })
    // Without this file, a node's status would ask the real process for its limits.
    for (const folder of ['/proc', '/proc/self']) machine.files.add(folder, 'dir', 0o555)
    machine.files.write(machine.files.add('/proc/self/limits', 'file', 0o444), 0, Buffer.from('Max open files 65536'))
    this.whole = new WholeNode(index, keyPairOf(index + 1), machine, {
      ...around,
      events: {
        onLedger: (_, ledger) => this.ledgers.push(ledger),
        onLog: (_, level, message) => this.#log.push(`${level}: ${message}`),
        conductOf: () => this.conduct,
        users: () => ({
          onOutput: (user, content) => this.users.get(user)?.outputs.push(Buffer.from(content).toString()),
          // A real user gets this notice only on request.
          onNotice: (user, notice) => notice.notice !== 'inputs_settled' && this.users.get(user)?.notices.push(notice),
          onSent: ignore,
          onListening: ignore
        }),
        onFailed: (node, error) => ((error as { restart?: boolean }).restart === true ? node.start() : fail(error)),
        onUncaught: (_, error) => fail(error),
        onUp: ignore,
        onExecution: ignore,
        onProposal: ignore
      }
    })
  }

  get name(): string {
    return this.whole.name
  }
  get publicKey(): string {
    return this.whole.publicKey
  }
  get isRunning(): boolean {
    return this.whole.isRunning
  }

  async start(): Promise<void> {
    this.whole.start()
  }

  async stop(): Promise<string> {
    if (this.isRunning) await this.waitFor('its start', () => true)
    this.whole.stop(ignore)
    await this.waitUntil('its stop', () => !this.isRunning)
    return 'exit code 0'
  }

  async kill(): Promise<void> {
    this.whole.crash('kill')
  }

  async status(): Promise<NodeStatus | null> {
    return this.whole.run(() => this.whole.node?.admin.status() ?? null)
  }

  waitFor(what: string, condition: (status: NodeStatus) => boolean, timeoutMs?: number): Promise<NodeStatus> {
    const check = async () => {
      if (!this.isRunning) throw new Error(`${this.name} does not run\n${this.tail()}`)
      const status = await this.status()
      return status !== null && condition(status) ? status : null
    }
    return this.waitUntil(what, check, timeoutMs)
  }

  waitUntil<T>(what: string, condition: () => T | Promise<T>, timeoutMs?: number): Promise<NonNullable<T>> {
    const describe = async () => `${JSON.stringify(await this.status())}\n${this.tail()}`
    return this.#simulation.waitUntil(`${what} (${this.name})`, condition, describe, timeoutMs)
  }

  /** Each line has the level, the message, and its fields as JSON. */
  log(): readonly string[] {
    return this.#log
  }

  hasLogged(words: RegExp): boolean {
    return this.#log.some((line) => words.test(line))
  }

  tail(): string {
    return this.#log.slice(-TAIL_LINES).join('\n')
  }
}

/** Its connection ends with its node's process. */
export class SimulatedUser implements ClusterUser {
  readonly outputs: string[] = []
  readonly notices: UserNotice[] = []
  readonly #node: SimulatedNode
  readonly #user: SimUser

  constructor(node: SimulatedNode, user: SimUser) {
    this.#node = node
    this.#user = user
    node.users.set(this.key, this)
    node.whole.users?.connect(user)
  }

  get key(): string {
    return this.#user.signer.publicKey
  }

  /** The inputs that the contract's answers have repeated, in their order. */
  get answered(): string[] {
    return this.outputs.flatMap((output) => output.replace(/^(\S+ ){3}/, '').split(','))
  }

  send(input: string): void {
    if (!this.#node.whole.users?.send(this.#user, Buffer.from(input)))
      throw new Error(`${this.#node.name} did not take ${input}`)
  }

  ask(input: string): Promise<string> {
    const before = this.outputs.length
    this.send(input)
    return this.#node.waitUntil(`an output for ${JSON.stringify(input)}`, () => this.outputs[before])
  }

  async close(): Promise<void> {
    this.#node.whole.users?.disconnect(this.#user)
  }
}

export class SimulatedCluster extends BaseCluster<SimulatedNode> {
  readonly #simulation: Simulation
  readonly #stopFollowing = followPromises()
  #users = 0

  private constructor(simulation: Simulation, nodes: SimulatedNode[], validators: number) {
    super(nodes, validators)
    this.#simulation = simulation
  }

  static async create({
    nodes: validators = 4,
    observers = 0,
    history = 0,
    consensus: own
  }: SimulatedOptions): Promise<SimulatedCluster> {
    const program = await loadProgram()
    program.useSmallLimits(false)
    const simulation = new Simulation()
    const hub = new Hub(simulation.clock, simulation.random, NO_FAULTS, {
      onBlamed: (by, who, what) => simulation.fail(new Error(`${by} blames the honest ${who}: ${what}`)),
      onPublished: ignore,
      onDelivered: ignore,
      onRequest: ignore,
      onSent: ignore,
      onOutdated: ignore
    })
    const unl = Array.from({ length: validators }, (_, index) => keyPairOf(index + 1).publicKey).sort()
    const around = { program, hub, history, consensus: { ...CONSENSUS, unl, ...own } }
    const nodes = Array.from(
      { length: validators + observers },
      (_, index) => new SimulatedNode(index, simulation, around)
    )
    return new SimulatedCluster(simulation, nodes, validators)
  }

  get nowMs(): number {
    return this.#simulation.clock.nowMs
  }

  async connect(index: number): Promise<SimulatedUser> {
    const node = this.node(index)
    await node.waitFor('its start', () => true)
    const number = this.#users++
    const signer = new SimSigner(keyPairOf(100 + number))
    return new SimulatedUser(node, { name: `u${number}`, signer, home: index, sent: 0 })
  }

  waitUntil<T>(what: string, condition: () => T | Promise<T>, timeoutMs?: number): Promise<NonNullable<T>> {
    return this.#simulation.waitUntil(what, condition, () => this.describe(), timeoutMs)
  }

  /** Waits until all running nodes have the same ledgers, and returns those. @throws if two nodes differ in one */
  async oneChain(): Promise<Ledger[]> {
    await this.waitForSeq(await this.newestSeq())
    const chain = new Map<number, Ledger>()
    for (const ledger of this.nodes.flatMap(({ ledgers }) => ledgers)) {
      const { seq } = ledger.header
      if (chain.getOrInsert(seq, ledger).hash !== ledger.hash) throw new Error(`the nodes differ in ledger ${seq}`)
    }
    return [...chain.values()].sort((a, b) => a.header.seq - b.header.seq)
  }

  /** Returns the inputs in the ledgers, of all users or of one. @throws like `oneChain` */
  async inputs(of?: SimulatedUser): Promise<string[]> {
    const all = (await this.oneChain()).flatMap(({ inputs }) => inputs)
    return all
      .filter(({ user }) => of === undefined || user === of.key)
      .map(({ content }) => Buffer.from(content).toString())
  }

  async close(): Promise<void> {
    for (const node of this.nodes) await node.kill()
    this.#stopFollowing()
    releaseJoinedSignals()
  }
}
