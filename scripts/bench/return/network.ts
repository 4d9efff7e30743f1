/** Starts the network of a scene. The benchmark has a network namespace of its own, so all ports are free. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type { openNetwork } from '../../../src/cli/devnet/network.ts'
import { HOST } from '../../../src/cli/devnet/ports.ts'
import { ProcessCluster } from '../../../test/cluster/processes.ts'
import { NodeProcess } from '../../../test/helpers/node-process.ts'
import { delayPorts } from '../rival/delay.ts'
import { CpuShares, FAR, NEAR, openLink } from './machines.ts'
import { type Scene, writeProject } from './scenes.ts'

const START_MS = 600_000
/** The delaying proxy takes a port just above each node's. */
const portsOf = (index: number) => ({ pubport: 8080 + index, peerport: 22_000 + 10 * index, tcpport: 0 })

export class Network extends ProcessCluster {
  readonly scene: Scene
  readonly main: string
  readonly shares: CpuShares
  readonly #ending = new AbortController()
  readonly #leavers: (() => Promise<unknown>)[] = []
  #enterFar: string[] = []

  constructor(scene: Scene, main: string, dir: string, reserved: number) {
    super(dir, [], scene.validators)
    this.scene = scene
    this.main = main
    this.shares = new CpuShares(reserved)
  }

  /** The nodes that never stop for a return. The first is watched as a peer, and the last stops next. */
  get staying(): NodeProcess[] {
    return this.nodes.slice(0, this.scene.validators - this.scene.returning)
  }

  async start(): Promise<void> {
    const { scene, main, dir } = this
    if (scene.linkMbit > 0) this.#enterFar = await openLink(scene.linkMbit, this.#ending.signal)
    // Each build makes its own directories, with its own adapter.
    const devnet: { openNetwork: typeof openNetwork } = await import(
      pathToFileURL(join(dirname(main), 'devnet/network.js')).href
    )
    const contract = await writeProject(join(dir, 'project'), scene, main)
    const { nodeDirs } = await devnet.openNetwork({
      dir: join(dir, 'nodes'),
      nodes: scene.validators,
      contract,
      basePort: undefined
    })
    const isFar = (index: number) => scene.linkMbit > 0 && scene.event === 'return' && index === scene.validators - 1
    const hostOf = (index: number) => (isFar(index) ? FAR : scene.linkMbit > 0 ? NEAR : HOST)
    const { signal: ended } = this.#ending
    const fail = (error: Error) => ended.aborted || console.error(error.message)
    const site = { dir, size: scene.validators, ended, fail, ...(scene.delayMs > 0 && { delayMs: scene.delayMs }) }
    const dialled = await delayPorts(
      site,
      nodeDirs.map((_, index) => portsOf(index).peerport)
    )
    const addresses = dialled.map((port, index) => `/ip4/${hostOf(index)}/tcp/${port}/ws`)
    for (const [index, nodeDir] of nodeDirs.entries()) {
      const path = join(nodeDir, 'cfg/hp.cfg')
      const config = JSON.parse(await readFile(path, 'utf8'))
      const settings = {
        ...{ ...portsOf(index), ip: hostOf(index), minroundtime: 0, roundtime: 1000 },
        ...{ peers: addresses.filter((_, other) => other !== index), announce: [addresses[index]] },
        // The nodes believe X-Forwarded-For, and limit no rate of connections, so that only their ledgers limit the load.
        ...{ pubproxies: [HOST, NEAR], pubmaxconnrate: 0, pubmaxaddrconnrate: 0 },
        contractfilebytes: 4 * 1024 ** 3
      }
      await writeFile(path, JSON.stringify({ ...config, ...settings }))
      const launcher = [...this.shares.add(), ...(isFar(index) ? this.#enterFar : [])]
      const node = new NodeProcess(
        nodeDir,
        config.pubkey,
        `http://${hostOf(index)}:${settings.pubport}`,
        portsOf(index),
        launcher
      )
      node.main = main
      this.nodes.push(node)
    }
    await this.launchAll()
    await this.awaitSynced()
  }

  async awaitSynced(): Promise<void> {
    for (const node of this.nodes)
      await node.waitFor(
        'all caught up',
        ({ sync, notVoting }) => sync === 'synced' && notVoting.length === 0,
        START_MS
      )
  }

  /** Lets a new node join behind the narrow link. The result only serves to ask for its status. */
  async invite(): Promise<NodeProcess> {
    const invite = [
      'invite',
      ...this.nodes.map(({ dir }) => dir),
      '--address',
      `${NEAR}:${portsOf(0).peerport}`,
      '--json'
    ]
    const { stdout } = await promisify(execFile)(process.execPath, [this.main, ...invite])
    const dir = join(this.dir, 'joiner')
    const joining = [process.execPath, this.main, 'join', dir, JSON.parse(stdout).invitation]
    const [program, ...args] = [...this.shares.add(), ...this.#enterFar, ...joining] as [string, ...string[]]
    const child = spawn(program, args, { stdio: 'ignore' })
    const exited = once(child, 'exit')
    this.#leavers.push(() => (child.kill() ? exited : Promise.resolve()))
    return new NodeProcess(dir, '', '', portsOf(0))
  }

  async stop(): Promise<void> {
    await Promise.all([this.close(), ...this.#leavers.map((leave) => leave())])
    this.#ending.abort()
    this.shares.remove()
  }
}
