import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createKeyPair } from '../../src/base/crypto/index.ts'
import { QUIET_ROUNDTIME_MS } from '../../src/base/model/pace.ts'
import { WIRE } from '../../src/base/model/wire.ts'
import { prepareContract } from '../../src/cli/devnet/contract.ts'
import { createContractDir } from '../../src/config/index.ts'
import { adminRequest, type NodeStatus } from '../../src/operator/admin-api/index.ts'
import { onCleanup } from './cleanup.ts'
import { NodeProcess } from './node-process.ts'
import { findFreePort, HOST } from './ports.ts'
import { findSandboxKeys } from './sandbox-lack.ts'
import { type ConnectOptions, User } from './user.ts'
import { PATIENCE_MS, waitUntil } from './wait.ts'

const FIXTURES = new URL('../fixtures/contracts/', import.meta.url).pathname

/** On a starved machine a returning node gains only slowly on a network that keeps closing ledgers. */
const CATCH_UP_MS = 180_000

/** A test that waits for idle ledgers names a shorter round. */
const NEW_PROJECT = { roundtime: QUIET_ROUNDTIME_MS, wireversion: WIRE.newest }
/** While anything waits for a ledger, a quiet network closes one each second: see protocols/consensus.md. */
const REST_MS = 3000

export interface ClusterOptions {
  /** Validators; default 4. */
  nodes?: number
  /** Further nodes that are not in the UNL. */
  observers?: number
  /** An example by name, or a file of fixtures/contracts (with its extension). */
  contract: string
  binargs?: string[]
  /** Keys of hp.cfg, the same for all nodes. */
  config?: Record<string, unknown>
}

export async function makeTempDir(): Promise<string> {
  const dir = await realpath(await mkdtemp(join(tmpdir(), 'hp-process-')))
  onCleanup(async () => {
    if (process.env.HP_P2P_KEEP === undefined) await rm(dir, { recursive: true, force: true, maxRetries: 3 })
  })
  return dir
}

/** A whole network in real processes on the loopback; stopped and removed after the test. */
export class Cluster {
  readonly dir: string
  /** Validators first, then observers. */
  readonly nodes: NodeProcess[]
  readonly validators: number
  readonly users: User[] = []

  private constructor(dir: string, nodes: NodeProcess[], validators: number) {
    this.dir = dir
    this.nodes = nodes
    this.validators = validators
  }

  /** Makes the directories; nothing runs yet. */
  static async create(options: ClusterOptions): Promise<Cluster> {
    const { nodes: validators = 4, observers = 0, config = {} } = options
    const dir = await makeTempDir()
    const named = options.contract.includes('.') ? join(FIXTURES, options.contract) : options.contract
    const contract = await prepareContract(named, join(dir, 'build'))
    const count = validators + observers
    const keys = Array.from({ length: count }, () => createKeyPair())
    const unl = keys.slice(0, validators).map(({ publicKey }) => publicKey)
    const ports = await Promise.all(
      keys.map(async () => ({
        pubport: await findFreePort(),
        peerport: await findFreePort(),
        tcpport: await findFreePort()
      }))
    )
    const defaults = { ...NEW_PROJECT, ...(await findSandboxKeys()) }
    const nodes: NodeProcess[] = []
    for (const [index, pair] of keys.entries()) {
      const path = join(dir, `node${index}`)
      const own = ports[index] as (typeof ports)[number]
      const peers = ports.filter((_, other) => other !== index).map(({ peerport }) => `/ip4/${HOST}/tcp/${peerport}/ws`)
      await createContractDir(path, {
        ...own,
        keys: pair,
        unl,
        binary: contract.binary,
        binargs: options.binargs ?? contract.binargs,
        extra: { contractid: 'process-test', ip: HOST, restrict: false, peers, pubmaxcpm: 0, ...defaults, ...config }
      })
      await contract.install(path)
      nodes.push(new NodeProcess(path, pair.publicKey, `ws://${HOST}:${own.pubport}`, own))
    }
    await rm(join(dir, 'build'), { recursive: true, force: true })
    const cluster = new Cluster(dir, nodes, validators)
    onCleanup(() => cluster.#destroy())
    return cluster
  }

  /** Makes the network, starts it and waits until every node stands in it. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    const cluster = await Cluster.create(options)
    await cluster.startAll()
    return cluster
  }

  node(index: number): NodeProcess {
    const node = this.nodes[index]
    if (node === undefined) throw new Error(`there is no node ${index}`)
    return node
  }

  /** Starts the processes, and does not wait for the network. */
  async launchAll(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.start()))
  }

  async startAll(): Promise<void> {
    await this.launchAll()
    await this.waitUntilReady()
  }

  /** Waits until each running node has been synced and in touch with all running validators. It may lag again afterwards. */
  async waitUntilReady(): Promise<void> {
    const validators = this.nodes.slice(0, this.validators).filter((node) => node.isRunning).length
    await this.#waitForEach(
      'ready',
      ({ sync, quorum, seq }) => sync === 'synced' && quorum.present >= validators && seq > 0,
      CATCH_UP_MS
    )
  }

  /** Polls one running node after another, because they mostly arrive together and each poll slows them down. */
  async #waitForEach(what: string, condition: (status: NodeStatus) => boolean, timeoutMs = PATIENCE_MS): Promise<void> {
    const endMs = Date.now() + timeoutMs
    const awaited = this.nodes.filter((node) => node.isRunning)
    for (const [index, node] of awaited.entries()) {
      await node.waitFor(
        what,
        (status) => {
          for (const other of awaited.slice(index + 1))
            if (!other.isRunning) throw new Error(`the node in ${other.dir} ended\n${other.tail()}`)
          return condition(status)
        },
        endMs - Date.now()
      )
    }
  }

  async stopAll(): Promise<string[]> {
    return Promise.all(this.nodes.map((node) => node.stop()))
  }

  async statuses(): Promise<NodeStatus[]> {
    return Promise.all(this.nodes.filter((node) => node.isRunning).map((node) => node.waitFor('an answer', () => true)))
  }

  async newestSeq(): Promise<number> {
    return Math.max(...(await this.statuses()).map(({ seq }) => seq))
  }

  /** Closes at least `count` ledgers by sending `input` repeatedly, and waits until every running node has them. */
  async closeLedgers(count: number, user: User, input: string): Promise<void> {
    const target = (await this.newestSeq()) + count
    for (let left = count; left > 0; left = target - (await this.newestSeq())) {
      // An input may cause two ledgers: its own, and the ledger that agrees on its result.
      for (let sent = 0; sent < left / 2; sent++) await user.ask(input)
    }
    await this.waitForSeq(target)
  }

  /** Waits until every running node has closed ledger `seq`. */
  async waitForSeq(seq: number, timeoutMs?: number): Promise<void> {
    await this.#waitForEach(`ledger ${seq}`, (status) => status.seq >= seq, timeoutMs)
  }

  /**
   * Waits until every running node has executed and committed all ledgers that are closed now.
   * An answer comes before the ledger that commits it, so call this before looking at agreed state or outputs.
   */
  async waitUntilSettled(): Promise<void> {
    const newest = await this.newestSeq()
    for (const node of this.nodes.filter(({ isRunning }) => isRunning)) {
      await this.waitUntil(`ledger ${newest} settled in ${node.dir}`, async () => {
        const status = await node.status()
        if (status?.outputsAwaited !== 0) return false
        // The execution of newest + 1 begins when the result of `newest` is in its place.
        const executed = status.lastExecution?.seq ?? 0
        if (executed !== newest) return executed > newest
        // A quiet network ends with a ledger that only commits the one before.
        if (status.seq > newest || status.pace.roundtimeMs < QUIET_ROUNDTIME_MS) return false
        const [tip] = await adminRequest(node.dir, `/v1/ledgers?from=${newest}&count=1`)
        return tip?.inputs === 0 && Date.now() - Date.parse(tip.time) > REST_MS
      })
    }
  }

  /** A user of node `index`; with the key pair of another user it is that user's second connection. */
  async connect(index: number, options: ConnectOptions & { as?: User } = {}): Promise<User> {
    const user = await User.connect([this.node(index).userUrl], {
      ...(options.as === undefined ? {} : { keyPair: options.as.keyPair }),
      reconnect: options.reconnect ?? false,
      notices: options.notices ?? [],
      from: options.from,
      context: () => this.describe()
    })
    this.users.push(user)
    return user
  }

  /** The status and the end of the log of each node. */
  async describe(): Promise<string> {
    const parts = this.nodes.map(async (node) => {
      const status = node.isRunning ? JSON.stringify(await node.status()) : 'does not run'
      return `--- ${node.dir}: ${status}\n${node.tail()}`
    })
    return (await Promise.all(parts)).join('\n')
  }

  async #destroy(): Promise<void> {
    await Promise.all(this.users.map((user) => user.close()))
    await this.stopAll()
    for (const node of this.nodes) node.killContract()
  }

  waitUntil<T>(what: string, condition: () => T | Promise<T>, timeoutMs?: number): Promise<NonNullable<T>> {
    return waitUntil(what, condition, {
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      describe: () => this.describe()
    })
  }
}
