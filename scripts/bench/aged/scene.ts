/** A copy of an aged node, and the means to run one build's commands on it. */
import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { HotPocketClient } from '../../../dist/client/node.js'
import type { NodeStatus } from '../../../dist/operator/admin-api/index.js'
import { NodeProcess } from '../../../test/helpers/node-process.ts'
import { findFreePort, HOST } from '../../../test/helpers/ports.ts'
import { waitUntil } from '../../../test/helpers/wait.ts'
import { configure, type Facts, readFacts } from './fixture.ts'

export const PATIENCE_MS = 12 * 3_600_000
const REQUEST_TIMEOUT_MS = 280_000

export class Scene {
  readonly dir: string
  private readonly main: string
  readonly facts: Facts
  #node: NodeProcess | null = null
  #second: NodeProcess | null = null
  #client: HotPocketClient | null = null
  #hasLeftGeneratedState = false

  /** @param main the build's `bin.cjs` */
  constructor(dir: string, main: string) {
    this.dir = dir
    this.main = main
    this.facts = readFacts(dir)
  }

  get node(): NodeProcess {
    if (this.#node === null) throw new Error('the node does not run')
    return this.#node
  }

  get second(): NodeProcess {
    if (this.#second === null) throw new Error('no second node runs')
    return this.#second
  }

  get client(): HotPocketClient {
    if (this.#client === null) throw new Error('the node does not run')
    return this.#client
  }

  /** Runs a program in the scene's folder, and returns its output. Rejects if it fails. */
  async run(program: string, ...args: string[]): Promise<string> {
    return (await promisify(execFile)(program, args, { cwd: this.dir, maxBuffer: 2 ** 28 })).stdout
  }

  hp(...args: string[]): Promise<string> {
    return this.run(process.execPath, this.main, ...args)
  }

  remove(name: string): Promise<void> {
    return rm(join(this.dir, name), { recursive: true, force: true })
  }

  request(): Promise<unknown> {
    return this.client.request('an order', { timeoutMs: REQUEST_TIMEOUT_MS })
  }

  /** Starts the node in the folder `name` on free ports. */
  async launch(name: string, nodeFlags: string[] = []): Promise<NodeProcess> {
    const dir = join(this.dir, name)
    const ports = { pubport: await findFreePort(), peerport: await findFreePort(), tcpport: 0 }
    configure(dir, { ...ports, ip: HOST, upnp: 'off' })
    const node = new NodeProcess(dir, '', `ws://${HOST}:${ports.pubport}`, ports)
    node.main = this.main
    node.nodeFlags = nodeFlags
    await node.start()
    return node
  }

  /** Starts the aged node unless it runs, and waits for its first answer. */
  async start(): Promise<void> {
    if (this.#node !== null) return
    // The limit of ten requests a second would be all that a load measures.
    configure(join(this.dir, 'node'), { pubmaxcpm: 0 })
    this.#node = await this.launch('node')
    await whenSynced(this.#node)
    this.#client = await HotPocketClient.connect(this.#node.userUrl)
    await this.request()
  }

  /** Starts a node that ends with the aged one at the latest. */
  async startSecond(name: string): Promise<void> {
    this.#second = await this.launch(name)
  }

  /** Until a restart, the node still serves the state that all generated ledgers name, and a new one would replay them. */
  async leaveGeneratedState(): Promise<void> {
    await this.start()
    if (this.#hasLeftGeneratedState) return
    await this.request()
    await this.stop()
    await this.start()
    this.#hasLeftGeneratedState = true
  }

  async invite(): Promise<string> {
    return (await this.hp('invite', 'node', '--address', `${HOST}:${this.node.ports.peerport}`)).trim()
  }

  /** Makes the folder of a new validator. */
  async joinInvited(name: string, ...flags: string[]): Promise<void> {
    await this.hp('join', name, await this.invite(), '--no-start', ...flags)
  }

  async stop(how: 'stop' | 'kill' = 'stop'): Promise<void> {
    await this.#client?.close()
    await this.#second?.stop()
    await this.#node?.[how]()
    this.#second = null
    this.#client = null
    this.#node = null
  }
}

/** Polls seldom, because each status costs the node time that would count into the row. */
export async function whenSynced(node: NodeProcess, seq = 0): Promise<NodeStatus> {
  const check = async (): Promise<NodeStatus | null> => {
    if (!node.isRunning) throw new Error(`the node has ended\n${node.tail()}`)
    const status = await node.status()
    return status?.sync === 'synced' && status.seq >= seq ? status : null
  }
  return await waitUntil('the node is in sync', check, { timeoutMs: PATIENCE_MS, everyMs: 500 })
}

/** One measurement in a scene. */
export interface Row {
  /** Is not measured. By default it starts the node. */
  prepare?(scene: Scene): Promise<unknown>
  /** The measurement waits for the end of the node's background checks. */
  needsIdleNode?: boolean
  /** May return a note for the table. @param seconds how long a row with a duration lasts */
  run(scene: Scene, seconds?: number): Promise<string | undefined>
  /** Undoes the row, and is not measured. */
  finish?(scene: Scene): Promise<void>
  /** The number of signatures that the row cannot avoid verifying. */
  signatures?(scene: Scene): number
  /** Is removed afterwards. */
  leaves?: string
}
