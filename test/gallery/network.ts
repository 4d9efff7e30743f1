/** A project on real nodes, configured as `devnet` does it. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DIFFERENCE_EVENTS, LOG_EVENT } from '../../src/base/util/log-events.ts'
import { prepareContract } from '../../src/cli/devnet/contract.ts'
import { openNetwork } from '../../src/cli/devnet/network.ts'
import { ProcessCluster } from '../cluster/processes.ts'
import { MAIN, NodeProcess } from '../helpers/node-process.ts'
import { PREVIOUS_RELEASE } from '../helpers/old-release.ts'
import { findFreeRow, HOST } from '../helpers/ports.ts'
import type { Site } from './site.ts'
import { NODES } from './tour.ts'

const PORTS_PER_NODE = 10
const WAIT_MS = 180_000

/** How often, over all nodes, a result was not agreed and a state was copied. */
export interface Unrest {
  differences: number
  copies: number
}

/** An execution holds a start, which may take three times as long as a request, and then some requests. */
const limitsFor = (timeout: number) => ({ exectimeout: 6000 * timeout, readtimeout: 1000 * timeout })

/** Lists the processes that the adapters of a node have started. */
function findServers(nodePid: number): number[] {
  const rows = execFileSync('ps', ['-A', '-ww', '-o', 'pid=,ppid=,args='], { encoding: 'utf8', maxBuffer: 2 ** 26 })
    .split('\n')
    .map((line) => /^\s*(\d+)\s+(\d+)\s(.*)/.exec(line) ?? [])
    .map(([, pid, parent, command = '']) => ({ pid: Number(pid), parent: Number(parent), command }))
  const below = (pid: number): typeof rows =>
    rows.filter(({ parent }) => parent === pid).flatMap((row) => [row, ...below(row.pid)])
  const adapters = below(nodePid).filter(({ command }) => /^\S*node\S* .*hp-adapter\.mjs/.test(command))
  return [...new Set(adapters.flatMap(({ pid }) => below(pid)).map(({ pid }) => pid))]
}

interface Layout {
  project: string
  dir: string
  nodes: number
  timeout?: number | undefined
  /** Another built checkout of hp-p2p, which takes the place of this one. */
  checkout?: string | undefined
  /** So many empty files are added to the initial state. */
  files?: number
  /** The third node runs this program of the previous release, which keeps the network at that release's wire version. */
  previous?: string
}

interface Programs {
  main?: string
  nodejs?: string
  previous?: string | undefined
}

function addFiles(nodeDir: string, count: number): void {
  for (let at = 0; at < count; at++) {
    const folder = join(nodeDir, 'state/filler', String(Math.floor(at / 200)))
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, String(at)), '')
  }
}

/** A program keeps the adapter with which it was packed, so another build must lay out its network itself. */
async function loadBuild(checkout: string | undefined) {
  const own = { prepareContract, openNetwork, main: MAIN }
  if (checkout === undefined) return own
  const load = (name: string): Promise<Partial<typeof own>> => import(join(checkout, 'dist/cli/devnet', name))
  return {
    ...own,
    ...(await load('contract.js')),
    ...(await load('network.js')),
    main: join(checkout, 'dist/cli/bin.cjs')
  }
}

export class GalleryNetwork extends ProcessCluster implements Site {
  /** The unrest up to `expectCalm`. */
  during: Unrest | null = null
  serversKilled = 0
  readonly takesWritesAtOnce = true

  /** Runs the project in `dir` during `use`. */
  static async with<T>(
    { project, dir, nodes, timeout, checkout, files = 0, previous }: Layout,
    use: (network: GalleryNetwork) => Promise<T>
  ): Promise<T> {
    const build = await loadBuild(checkout)
    const basePort = await findFreeRow(nodes * PORTS_PER_NODE)
    const contract = await build.prepareContract(project, `${dir}-build`)
    const keys = {
      ...contract.keys,
      ...(timeout !== undefined && limitsFor(timeout)),
      ...(previous !== undefined && { wireversion: PREVIOUS_RELEASE.wire })
    }
    const prepared = { ...contract, keys }
    const { nodeDirs } = await build.openNetwork({ dir, nodes, contract: undefined, prepared, basePort })
    for (const nodeDir of nodeDirs) addFiles(nodeDir, files)
    return await GalleryNetwork.run({ dir, nodes, main: build.main, previous }, use)
  }

  /** Runs a network that `devnet` has laid out during `use`. `main` is the program of the nodes, which `nodejs` runs. */
  static async run<T>(
    { dir, nodes, main = MAIN, nodejs, previous }: Pick<Layout, 'dir' | 'nodes'> & Programs,
    use: (network: GalleryNetwork) => Promise<T>
  ): Promise<T> {
    const opened = Array.from({ length: nodes }, (_, index) => NodeProcess.open(join(dir, `node${index + 1}`)))
    const network = new GalleryNetwork(dir, await Promise.all(opened))
    for (const node of network.nodes) {
      node.main = main
      node.nodejs = nodejs ?? null
    }
    if (previous !== undefined) network.#node(2).main = previous
    try {
      await network.startAll()
      return await use(network)
    } finally {
      await network.close()
    }
  }

  #node(index: number): NodeProcess {
    return this.nodes[index % this.nodes.length] as NodeProcess
  }

  originOf(index: number): string {
    return `http://${HOST}:${this.#node(index).ports.pubport}`
  }

  async settle(): Promise<void> {
    const running = this.nodes.filter((node) => node.isRunning)
    const newest = await this.newestSeq()
    // The execution of a ledger begins when the agreed state of the one before is in its place.
    for (const node of running)
      await node.waitFor(
        `ledger ${newest} executed`,
        ({ lastExecution }) => (lastExecution?.seq ?? 0) > newest,
        WAIT_MS
      )
  }

  /** A smaller network, which serves to find a fault, would stand still without the node. */
  async killNode(index: number): Promise<void> {
    if (this.nodes.length >= NODES) await this.#node(index).kill()
  }

  async startNode(index: number): Promise<void> {
    const node = this.#node(index)
    if (!node.isRunning) await node.start()
    await node.waitFor(
      'in step with all others',
      ({ sync, quorum, seq }) => sync === 'synced' && quorum.present >= this.nodes.length && seq > 0,
      WAIT_MS
    )
  }

  async killServer(index: number): Promise<void> {
    for (const pid of findServers(this.#node(index).pid)) {
      try {
        process.kill(pid, 'SIGKILL')
        this.serversKilled++
      } catch {
        // It has ended with its parent.
      }
    }
  }

  async expectCalm(): Promise<void> {
    await this.settle()
    this.during = this.countUnrest()
  }

  /** @throws if a node has run the program without the sandbox or the tracer, and so in another way than usual */
  expectAgreedWorld(): void {
    const lack = this.nodes.flatMap((node) => node.warnings()).find(({ lacksWorld }) => lacksWorld)
    if (lack !== undefined) throw new Error(lack.msg)
  }

  countUnrest(): Unrest {
    const events = this.nodes.flatMap((node) => node.log()).map(({ event }) => event)
    const count = (...names: unknown[]) => events.filter((event) => names.includes(event)).length
    const restored = count(LOG_EVENT.stateRestored)
    // A node that was killed in an execution undoes it at its next start, which is no difference between results.
    const undone = Math.min(restored, Math.max(0, count(LOG_EVENT.started) - this.nodes.length))
    return { differences: count(...DIFFERENCE_EVENTS) + restored - undone, copies: count(LOG_EVENT.stateCopied) }
  }

  async hasOneState(): Promise<boolean> {
    await this.settle()
    const states = await Promise.all(this.nodes.map((node) => node.state()))
    return new Set(states.map(({ root }) => root)).size === 1
  }

  /** What the nodes have last reported about a difference. */
  async describeDifferences(): Promise<string[]> {
    const statuses = await Promise.all(this.nodes.map((node) => node.status()))
    return statuses.find((status) => status?.lastDifference)?.lastDifference?.lines ?? []
  }
}
