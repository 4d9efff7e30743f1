import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { openNetwork } from '../../dist/cli/devnet/network.js'
import { NodeProcess } from '../../dist/cli/devnet/node-process.js'
import { HotPocketClient } from '../../dist/client/node.js'
import { parseConfigText, readConfigText, writeConfig } from '../../dist/config/index.js'
import { adminRequest, type NodeStatus } from '../../dist/operator/admin-api/index.js'
import { userUrls } from '../../src/cli/devnet/ports.ts'

const START_TIMEOUT_MS = 120_000

export interface BenchNetwork {
  nodes: NodeProcess[]
  pids: number[]
  /** User URL of each node. */
  urls: string[]
  status(index: number): Promise<NodeStatus>
  /** kill -9. */
  kill(index: number): Promise<void>
  /** Starts a node that was killed. */
  start(index: number): Promise<void>
  stop(): Promise<void>
}

/** Copies the echo contract that changes the state in every ledger. The caller must build it. */
async function copyWriter(dir: string): Promise<string> {
  const folder = join(dir, 'writer')
  await cp(fileURLToPath(new URL('writer', import.meta.url)), folder, { recursive: true })
  await cp(fileURLToPath(new URL('../../examples/echo/echo.c', import.meta.url)), join(folder, 'echo.c'))
  return folder
}

/** Makes `dir` the project of a resident Node.js program. `settings` go into its contract.json. */
export async function makeProject(dir: string, program: URL, settings: object = {}): Promise<void> {
  await cp(program, join(dir, 'bin/contract.mjs'))
  await cp(new URL('../../dist/sdk/contract.js', import.meta.url), join(dir, 'bin/hp-contract.mjs'))
  const description = { binary: 'node', binargs: ['bin/contract.mjs'], resident: true, ...settings }
  await writeFile(join(dir, 'contract.json'), JSON.stringify(description))
}

/**
 * A network of real processes on loopback; `settings` go into every hp.cfg.
 *
 * @param contractName `echo` or `writer`, which are echoes in C, or the path of a program
 * @param observers how many of the nodes, counted from the last, are no validators
 */
export async function startNetwork(
  count: number,
  settings: Record<string, unknown> | ((index: number) => object) = {},
  contractName = 'echo',
  observers = 0
): Promise<BenchNetwork> {
  const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-bench-'))
  const contract = contractName === 'writer' ? await copyWriter(dir) : contractName
  const network = await openNetwork({ dir: join(dir, 'network'), nodes: count, contract, basePort: undefined })
  const configs = await Promise.all(
    network.nodeDirs.map(async (at) => parseConfigText((await readConfigText(at)).text))
  )
  const unl = configs.slice(0, count - observers).map(({ pubkey }) => pubkey)
  for (const [index, nodeDir] of network.nodeDirs.entries()) {
    const own = typeof settings === 'function' ? settings(index) : settings
    // The benchmarks bring observers, subscribers and hostile peers that nobody has invited.
    await writeConfig(nodeDir, { ...configs[index], restrict: false, ...(observers > 0 && { unl }), ...own })
  }
  const nodes = network.nodeDirs.map((nodeDir) => new NodeProcess(nodeDir))
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.stop()))
    await rm(dir, { recursive: true, force: true })
  }
  try {
    const { signal } = new AbortController()
    await Promise.all(nodes.map((node) => node.waitUntilReady(START_TIMEOUT_MS, signal)))
  } catch (error) {
    await stop()
    throw error
  }
  return {
    nodes,
    pids: nodes.map((node) => node.pid),
    urls: userUrls(network),
    status: (index) => adminRequest(network.nodeDirs[index] as string, '/v1/status'),
    kill: async (index) => {
      const node = nodes[index] as NodeProcess
      node.kill()
      await node.exited
    },
    start: async (index) => {
      nodes[index] = new NodeProcess(network.nodeDirs[index] as string)
    },
    stop
  }
}

/** Users, spread over the nodes in turn. */
export async function connectUsers(network: BenchNetwork, count: number): Promise<HotPocketClient[]> {
  const users: HotPocketClient[] = []
  const BATCH = 50
  for (let first = 0; first < count; first += BATCH) {
    const batch = Array.from({ length: Math.min(BATCH, count - first) }, (_, index) => {
      const url = network.urls[(first + index) % network.urls.length] as string
      return HotPocketClient.connect(url, { reconnect: false })
    })
    users.push(...(await Promise.all(batch)))
  }
  return users
}

export async function closeUsers(users: HotPocketClient[]): Promise<void> {
  await Promise.all(users.map((user) => user.close()))
}
