/**
 * What a test or a script can do with any network. It has two kinds:
 *
 * - processes.ts runs real processes, for what only they show: programs, sockets, disks and commands.
 * - simulated.ts runs whole nodes in this process on simulated time, for rules and messages. A minute costs it little.
 *
 * Nothing in this folder imports vitest. Tests get their networks from test/helpers/cluster.ts, which also removes them.
 */
import type { NodeStatus } from '../../src/operator/admin-api/index.ts'
import { PATIENCE_MS } from '../helpers/wait.ts'

/** On a starved machine a returning node gains only slowly on a network that keeps closing ledgers. */
const CATCH_UP_MS = 180_000

/** A node may be started again after its end. */
export interface ClusterNode {
  readonly name: string
  readonly publicKey: string
  readonly isRunning: boolean
  start(): Promise<void>
  /** Resolves with how it ended. */
  stop(): Promise<string>
  kill(): Promise<void>
  /** Null while the node does not answer. */
  status(): Promise<NodeStatus | null>
  /** Fails at once when the node ends. */
  waitFor(what: string, condition: (status: NodeStatus) => boolean, timeoutMs?: number): Promise<NodeStatus>
  hasLogged(words: RegExp): boolean
  /** The end of its log. */
  tail(): string
}

export interface ClusterUser {
  readonly key: string
  send(input: string): void
  /** Sends an input to a contract that answers each, and waits for the next output. */
  ask(input: string): Promise<string>
  close(): Promise<void>
}

export abstract class BaseCluster<Node extends ClusterNode = ClusterNode> {
  /** Validators first, then observers. */
  readonly nodes: Node[]
  readonly validators: number

  constructor(nodes: Node[], validators: number) {
    this.nodes = nodes
    this.validators = validators
  }

  /** The clock by which the nodes live, and all waits end. */
  abstract get nowMs(): number
  /** Makes a user of node `index`. */
  abstract connect(index: number): Promise<ClusterUser>
  /** Waits until `condition` gives something other than null, undefined or false. */
  abstract waitUntil<T>(what: string, condition: () => T | Promise<T>, timeoutMs?: number): Promise<NonNullable<T>>
  /** Ends all users and nodes. */
  abstract close(): Promise<void>

  node(index: number): Node {
    const node = this.nodes[index]
    if (node === undefined) throw new Error(`there is no node ${index}`)
    return node
  }

  /** Starts the nodes, and does not wait for the network. */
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
    const endMs = this.nowMs + timeoutMs
    const awaited = this.nodes.filter((node) => node.isRunning)
    for (const [index, node] of awaited.entries()) {
      await node.waitFor(
        what,
        (status) => {
          for (const other of awaited.slice(index + 1))
            if (!other.isRunning) throw new Error(`${other.name} ended\n${other.tail()}`)
          return condition(status)
        },
        endMs - this.nowMs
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
  async closeLedgers(count: number, user: ClusterUser, input: string): Promise<void> {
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

  /** The status and the end of the log of each node. */
  async describe(): Promise<string> {
    const parts = this.nodes.map(async (node) => {
      const status = node.isRunning ? JSON.stringify(await node.status()) : 'does not run'
      return `--- ${node.name}: ${status}\n${node.tail()}`
    })
    return (await Promise.all(parts)).join('\n')
  }
}
