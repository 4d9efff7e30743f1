import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { openNetwork } from '../../../dist/cli/devnet/network.js'
import { parseConfigText, readConfigText, writeConfig } from '../../../dist/config/index.js'
import { HOST } from '../../../src/cli/devnet/ports.ts'
import { loadBuild, OWN_BUILD } from '../../../test/chaos/build.ts'
import { ProcessCluster } from '../../../test/cluster/processes.ts'
import { NodeProcess } from '../../../test/helpers/node-process.ts'
import { buildRelease, PREVIOUS_RELEASE } from '../../../test/helpers/old-release.ts'

const VALIDATORS = 4

export interface Build {
  name: string
  main: string
  wireVersion: number
}

export interface LoadNetwork {
  ports: number[]
  /** Throws if a node has ended. */
  check(): void
  stop(): Promise<void>
}

/** @param name `this`, the number of the previous release, which is then built in `workDir`, or the folder of a built copy */
export async function findBuild(name: string, workDir: string): Promise<Build> {
  const release = PREVIOUS_RELEASE
  if (release.name === `release ${name}`)
    return { name, main: buildRelease(release.commit, join(workDir, name)), wireVersion: release.wire }
  const { main, wireVersion } = name === 'this' ? OWN_BUILD : await loadBuild(name)
  return { name, main, wireVersion }
}

/** The nodes believe X-Forwarded-For. They limit no rate of connections, so that only their ledgers limit the load. */
export async function startLoadNetwork(build: Build, project: string, workDir: string): Promise<LoadNetwork> {
  const dir = await mkdtemp(join(workDir, 'network-'))
  const network = await openNetwork({ dir, nodes: VALIDATORS, contract: project, basePort: undefined })
  const settings = { wireversion: build.wireVersion, pubproxies: [HOST], pubmaxconnrate: 0, pubmaxaddrconnrate: 0 }
  const nodes: NodeProcess[] = []
  for (const nodeDir of network.nodeDirs) {
    await writeConfig(nodeDir, { ...parseConfigText((await readConfigText(nodeDir)).text), ...settings })
    const node = await NodeProcess.open(nodeDir)
    node.main = build.main
    node.nodeFlags = ['--single-threaded-gc']
    nodes.push(node)
  }
  const cluster = new ProcessCluster(dir, nodes)
  const stop = async (): Promise<void> => {
    await cluster.close()
    await rm(dir, { recursive: true, force: true })
  }
  try {
    await cluster.startAll()
  } catch (error) {
    await stop()
    throw error
  }
  const check = (): void => {
    const dead = nodes.find(({ isRunning }) => !isRunning)
    if (dead !== undefined) throw new Error(`a node of ${build.name} has ended:\n${dead.tail()}`)
  }
  return { ports: nodes.map(({ ports }) => ports.pubport), check, stop }
}
