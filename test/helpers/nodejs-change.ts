/** Four validators follow docs/change-nodejs.md, one after the other. */
import { join } from 'node:path'
import { expect } from 'vitest'
import type { ReplayReport } from '../../src/cli/debug/replay/replay.ts'
import { prepareContract } from '../../src/cli/devnet/contract.ts'
import { openNetwork } from '../../src/cli/devnet/network.ts'
import type { DoctorReport } from '../../src/operator/admin-api/index.ts'
import { GalleryNetwork } from '../gallery/network.ts'
import { checkOneChain } from './chain.ts'
import { runCli } from './cli.ts'
import { makeTempDir } from './cluster.ts'
import type { NodeProcess } from './node-process.ts'
import { findFreeRow } from './ports.ts'
import { type Tree, writeTree } from './trees.ts'

const NODES = 4

/** What the users and operators of a network do. */
class Operators {
  readonly network: GalleryNetwork
  readonly path: string
  #count = 0

  constructor(network: GalleryNetwork, path: string) {
    this.network = network
    this.path = path
  }

  get first(): NodeProcess {
    return this.network.nodes[0] as NodeProcess
  }

  /** Writes at a node, and waits until all nodes know the agreed result. */
  async write(index: number, body = '{"a":"ä"}'): Promise<void> {
    const response = await fetch(this.network.originOf(index) + this.path, { method: 'POST', body })
    expect(await response.json()).toMatchObject({ count: ++this.#count })
    await this.network.settle()
  }

  async replay(nodejs: string, ...flags: string[]): Promise<ReplayReport> {
    const { code, stdout, stderr } = await runCli(['replay', this.first.dir, '--json', ...flags], undefined, '', nodejs)
    expect(stdout, stderr).not.toBe('')
    const report = JSON.parse(stdout) as ReplayReport
    expect(code).toBe(report.ok ? 0 : 1)
    return report
  }

  async examine(name: string, node = this.first): Promise<DoctorReport['checks'][number] | undefined> {
    const { stdout } = await runCli(['doctor', node.dir, '--json'])
    return (JSON.parse(stdout) as DoctorReport).checks.find((check) => check.name === name)
  }

  async restart(index: number, nodejs: string): Promise<void> {
    const node = this.network.nodes[index] as NodeProcess
    const countStarts = () => node.log().filter(({ msg }) => msg.startsWith('all nodes restart the server')).length
    await node.stop()
    const starts = countStarts()
    node.nodejs = nodejs
    await this.network.startNode(index)
    // A write before the coordinated restart would differ on this node under any Node.js.
    if (this.path === '/') await node.waitFor('the common start', () => countStarts() > starts)
    await this.network.settle()
  }

  /** Changes every node. Each mixture of versions takes writes at a changed node and at the next one. */
  async changeAll(nodejs: string, ...replayFlags: string[]): Promise<void> {
    await this.write(0)
    await this.write(1)
    expect(await this.replay(nodejs, ...replayFlags)).toMatchObject({ ok: true, findings: [], notes: [] })
    for (const [index, node] of this.network.nodes.entries()) {
      await this.restart(index, nodejs)
      await this.write(index)
      await this.write(index + 1)
      expect(await this.network.describeDifferences()).toEqual([])
      expect(await this.examine('Node.js', node)).toMatchObject({ state: 'ok' })
    }
    expect(await this.network.hasOneState()).toBe(true)
    expect(this.network.countUnrest()).toEqual({ differences: 0, copies: 0 })
  }
}

export async function withNetwork(
  { files, nodejs, path = '/v1/request' }: { files: Tree | string; nodejs: string; path?: string },
  use: (operators: Operators) => Promise<void>
): Promise<void> {
  const base = await makeTempDir()
  const project = typeof files === 'string' ? files : writeTree(join(base, 'project'), files)
  const prepared = await prepareContract(project, join(base, 'build'))
  const basePort = await findFreeRow(NODES * 10)
  const dir = join(base, 'network')
  const { nodeDirs } = await openNetwork({ dir, nodes: NODES, contract: undefined, prepared, basePort })
  const nodes = await GalleryNetwork.run({ nodeDirs, basePort, nodejs }, async (network) => {
    await use(new Operators(network, path))
    return network.nodes
  })
  await checkOneChain(nodes, { isStateSettled: false })
}
