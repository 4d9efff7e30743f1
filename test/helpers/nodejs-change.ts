/** Four validators follow docs/change-nodejs.md, one after the other. */
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { expect } from 'vitest'
import type { ReplayReport } from '../../src/cli/debug/replay/replay.ts'
import type { DoctorReport } from '../../src/operator/admin-api/index.ts'
import { GalleryNetwork } from '../gallery/network.ts'
import { checkOneChain } from './chain.ts'
import { type CliResult, runCli } from './cli.ts'
import { makeTempDir } from './cluster.ts'
import { MAIN, type NodeProcess } from './node-process.ts'
import { buildRelease, PREVIOUS_RELEASE } from './old-release.ts'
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

  /** Runs a command of the release that the first node has. */
  run(nodejs: string | null, ...args: string[]): Promise<CliResult> {
    return runCli(args, undefined, '', nodejs, this.first.main)
  }

  async replay(nodejs: string, ...flags: string[]): Promise<ReplayReport> {
    const { code, stdout, stderr } = await this.run(nodejs, 'replay', this.first.dir, '--json', ...flags)
    expect(stdout, stderr).not.toBe('')
    const report = JSON.parse(stdout) as ReplayReport
    expect(code).toBe(report.ok ? 0 : 1)
    return report
  }

  async examine(name: string, node = this.first): Promise<DoctorReport['checks'][number] | undefined> {
    const { stdout } = await this.run(null, 'doctor', node.dir, '--json')
    return (JSON.parse(stdout) as DoctorReport).checks.find((check) => check.name === name)
  }

  async restart(index: number, change: { nodejs: string } | { main: string }): Promise<void> {
    const node = this.network.nodes[index] as NodeProcess
    const countStarts = () => node.log().filter(({ msg }) => msg.startsWith('all nodes restart the server')).length
    await node.stop()
    const starts = countStarts()
    Object.assign(node, change)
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
    await this.#restartAll({ nodejs })
  }

  /** Gives every node this release. */
  async upgradeAll(): Promise<void> {
    await this.#restartAll({ main: MAIN })
  }

  async #restartAll(change: { nodejs: string } | { main: string }): Promise<void> {
    for (const [index, node] of this.network.nodes.entries()) {
      await this.restart(index, change)
      await this.write(index)
      await this.write(index + 1)
      expect(await this.network.describeDifferences()).toEqual([])
      expect(await this.examine('Node.js', node)).toMatchObject({ state: 'ok' })
    }
    expect(await this.network.hasOneState()).toBe(true)
    expect(this.network.countUnrest()).toEqual({ differences: 0, copies: 0 })
  }
}

/** Builds the previous release, which runs on versions of Node.js that this one refuses. */
export async function buildPrevious(): Promise<{ main: string; library: string }> {
  const dir = await makeTempDir()
  const main = buildRelease(PREVIOUS_RELEASE.commit, dir)
  const entryPoints = [join(dir, 'src/sdk/contract.ts')]
  const { outputFiles } = buildSync({ entryPoints, bundle: true, platform: 'node', format: 'esm', write: false })
  return { main, library: outputFiles[0]?.text ?? '' }
}

interface Scene {
  files: Tree | string
  nodejs: string
  /** The program of the release that founds the network. */
  main?: string
  path?: string
}

export async function withNetwork(
  { files, nodejs, main = MAIN, path = '/v1/request' }: Scene,
  use: (operators: Operators) => Promise<void>
): Promise<void> {
  const base = await makeTempDir()
  const project = typeof files === 'string' ? files : writeTree(join(base, 'project'), files)
  const basePort = await findFreeRow(NODES * 10)
  const dir = join(base, 'network')
  const args = ['devnet', '--dir', dir, '--contract', project, '--base-port', `${basePort}`]
  // With an empty pipe, the command ends as soon as the network runs.
  const founded = await runCli(args, 300_000, '', nodejs, main)
  expect(founded.code, founded.stderr).toBe(0)
  const nodes = await GalleryNetwork.run({ dir, nodes: NODES, main, nodejs }, async (network) => {
    await use(new Operators(network, path))
    return network.nodes
  })
  await checkOneChain(nodes, { isStateSettled: false })
}
