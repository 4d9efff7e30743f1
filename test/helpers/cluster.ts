/** Makes networks for a test, and removes them after it. test/cluster has their two kinds. */
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createKeyPair } from '../../src/base/crypto/index.ts'
import { QUIET_ROUNDTIME_MS } from '../../src/base/model/pace.ts'
import { WIRE } from '../../src/base/model/wire.ts'
import { prepareContract } from '../../src/cli/devnet/contract.ts'
import { createContractDir } from '../../src/config/index.ts'
import { ProcessCluster } from '../cluster/processes.ts'
import type { SimulatedCluster, SimulatedOptions } from '../cluster/simulated.ts'
import { onCleanup } from './cleanup.ts'
import { NodeProcess } from './node-process.ts'
import { findFreePort, HOST } from './ports.ts'
import { findSandboxKeys } from './sandbox-lack.ts'

const FIXTURES = new URL('../fixtures/contracts/', import.meta.url).pathname

/** A test that waits for idle ledgers names a shorter round. */
const NEW_PROJECT = { roundtime: QUIET_ROUNDTIME_MS, wireversion: WIRE.newest }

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

/** Makes the directories; nothing runs yet. */
async function create(options: ClusterOptions): Promise<Cluster> {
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
  const cluster = new ProcessCluster(dir, nodes, validators)
  onCleanup(() => cluster.close())
  return cluster
}

/** Makes the network, starts it and waits until it is ready. */
async function start(options: ClusterOptions): Promise<Cluster> {
  const cluster = await create(options)
  await cluster.startAll()
  return cluster
}

let simulated: Promise<{ SimulatedCluster: typeof SimulatedCluster }> | undefined

/** Makes a network on simulated time; nothing runs yet. Only one may exist at a time. */
async function simulate(options: SimulatedOptions = {}): Promise<SimulatedCluster> {
  simulated ??= import('../sim/bundle.ts').then(({ importBundled }) => importBundled('test/cluster/simulated.ts'))
  const cluster = await (await simulated).SimulatedCluster.create(options)
  onCleanup(() => cluster.close())
  return cluster
}

export type Cluster = ProcessCluster
export const Cluster = { create, start, simulate }
