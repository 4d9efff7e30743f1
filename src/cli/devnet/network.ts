/**
 * Creates or reopens the directories of a local network: node1, node2 and so on, and a devnet.json that records the
 * number of nodes, the ports and the contract. It starts no process; cluster.ts does that.
 *
 * A contract has one of two interfaces. With `fdlist`, the program lies in bin/ and can be replaced while the state
 * stays. With `hotpocket`, the program is part of the state, so a new version needs a new chain.
 */
import { readdir, readFile, rename } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import * as v from 'valibot'
import { createKeyPair } from '../../base/crypto/index.ts'
import { acquireNodeLock, refuseNewerFormat } from '../../base/system/directory-lock.ts'
import { makeDurable, replaceFile } from '../../base/util/durable-file.ts'
import { makeDirs, removeAll, withTempDir } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import {
  createContractDir,
  drawPatchSalt,
  isDeployed,
  loadConfig,
  readConfigValues,
  writeConfig
} from '../../config/index.ts'
import { findSandboxLack } from '../../contract/index.ts'
import { type ConfirmOptions, confirmDefaults } from '../deploy/confirm-defaults.ts'
import { CliError, usageError } from '../errors.ts'
import { peerIdOf } from '../operator/identity.ts'
import type { AdapterFlags } from '../project/adapters/index.ts'
import { nameOfFile } from '../project/contract-json.ts'
import { grantAll } from '../project/grants.ts'
import { type Contract, namesOfContract, prepareContract } from './contract.ts'
import { devkitPorts, isDevkitFolder, readDevkitFolder, type Seed } from './devkit.ts'
import {
  addressKeysOf,
  DEFAULT_NODES,
  findFreePorts,
  findTakenPort,
  HOST,
  NODES_MAX,
  type PortPlan,
  requireFreePorts
} from './ports.ts'

const PORT = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535))

const RECORD = v.strictObject({
  nodes: v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(NODES_MAX)),
  basePort: PORT,
  peerBasePort: v.optional(PORT),
  contract: v.string(),
  description: v.string(),
  sample: v.array(v.string())
})

/** devnet.json in the network's directory. */
export type NetworkRecord = v.InferOutput<typeof RECORD>

export type ContractInterface = 'fdlist' | 'hotpocket'

export interface NetworkOptions {
  dir: string
  nodes?: number
  contract?: string
  flags?: AdapterFlags & ConfirmOptions
  /**
   * Replaces `contract` for a new network. An existing network keeps its program, and only gets this one's permissions.
   */
  prepared?: Contract
  basePort?: number
  /**
   * Makes the last of several new nodes a "cold" node, which restarts a resident program for each ledger. A program
   * that relies on its memory then gives other results there. The other nodes check their reads (`checkreads`).
   */
  hasColdNode?: boolean
  /** The default is the interface of the existing network, or else follows from the contract's folder. */
  interface?: ContractInterface | undefined
  /** An abort removes the partly created network. */
  signal?: AbortSignal
}

export interface Network extends NetworkRecord {
  dir: string
  isNew: boolean
  nodeDirs: string[]
  note: string | null
  /** Why the nodes must run without a sandbox, or null. */
  sandboxLack: string | null
}

type OpenedNetwork = Omit<Network, 'sandboxLack'>

export const nodeDir = (dir: string, index: number): string => join(dir, `node${index + 1}`)

export const interfaceOf = ({ peerBasePort }: PortPlan): ContractInterface =>
  peerBasePort === undefined ? 'fdlist' : 'hotpocket'

async function writeRecord(dir: string, record: NetworkRecord): Promise<void> {
  await replaceFile(join(dir, 'devnet.json'), `${JSON.stringify(record, null, 2)}\n`)
}

async function readRecord(dir: string): Promise<NetworkRecord | null> {
  const path = join(dir, 'devnet.json')
  const text = await readFile(path, 'utf8').catch((error: unknown) => {
    if (errorCodeOf(error) === 'ENOENT' || errorCodeOf(error) === 'ENOTDIR') return null
    throw new CliError(`${path} cannot be read (${errorCodeOf(error)})`)
  })
  if (text === null) return null
  try {
    return v.parse(RECORD, JSON.parse(text))
  } catch {
    throw new CliError(`${path} is damaged: remove ${dir} and start again`)
  }
}

/** An example is built outside the network's directory, so that a killed start leaves no partial build there. */
async function withContract<T>(
  named: string,
  { signal, flags }: NetworkOptions,
  use: (contract: Contract) => Promise<T>
): Promise<T> {
  return await withTempDir(join(tmpdir(), 'hp-build-'), async (dir) =>
    use(await prepareContract(named, dir, signal, flags))
  )
}

async function createNodes(
  dir: string,
  plan: PortPlan,
  contract: Seed,
  keys = Array.from({ length: plan.nodes }, () => createKeyPair())
): Promise<void> {
  const unl = keys.map((pair) => pair.publicKey).sort()
  const peerIds = keys.map((pair) => peerIdOf(pair.publicKey))
  const salt = contract.keys?.interface === 'hotpocket' && { patchsalt: drawPatchSalt() }
  for (const [index, pair] of keys.entries()) {
    const path = nodeDir(dir, index)
    await createContractDir(path, {
      keys: pair,
      unl,
      binary: contract.binary,
      binargs: contract.binargs,
      extra: {
        contractid: `devnet-${contract.name}`,
        ip: HOST,
        ...addressKeysOf(plan, index, peerIds),
        roundtime: 1000,
        minroundtime: 0,
        pubmaxcpm: 0,
        pubmaxaddrconns: 10_000,
        reads: 'on',
        ...salt,
        ...contract.keys
      }
    })
    await contract.install(path, index)
    await makeDurable(path)
    // A HotPocket contract's program is part of the genesis, and could not be corrected later.
    if (interfaceOf(plan) === 'hotpocket') await loadConfig(path)
  }
}

async function createNetwork(options: NetworkOptions): Promise<OpenedNetwork> {
  const { dir, contract: named, basePort } = options
  await makeDirs(dir).catch((error: unknown) => {
    const why = errorCodeOf(error) === 'EEXIST' ? 'there is a file of that name' : errorCodeOf(error)
    throw new CliError(`--dir ${dir} cannot be created (${why}): choose another`)
  })
  if ((await readdir(dir)).length > 0)
    throw new CliError(`${dir} is not empty and holds no devnet.json: choose another --dir`)
  try {
    const create = async (contract: Seed, plan: PortPlan): Promise<OpenedNetwork> => {
      await createNodes(dir, plan, contract)
      const isCold = (index: number) => index > 0 && index === plan.nodes - 1
      const checksOf = (index: number) => (isCold(index) ? { keepresident: false } : { checkreads: true })
      if (options.hasColdNode) await changeNodes(dir, plan.nodes, checksOf)
      return await recordNew(dir, plan, contract)
    }
    const isLikely = named !== undefined && isDevkitFolder(named)
    if (options.interface === undefined ? isLikely : options.interface === 'hotpocket') {
      if (named === undefined) throw usageError('--interface hotpocket needs --contract with a folder, such as dist/')
      return await create(
        await readDevkitFolder(named, dir),
        await requireFreePorts(devkitPorts(basePort, options.nodes))
      )
    }
    const nodes = options.nodes ?? DEFAULT_NODES
    const place = async (contract: Contract) =>
      create(contract, await (basePort === undefined ? findFreePorts(nodes) : requireFreePorts({ nodes, basePort })))
    return await (options.prepared ? place(options.prepared) : withContract(named ?? 'echo', options, place))
  } catch (error) {
    for (const name of await readdir(dir)) await removeAll(join(dir, name))
    throw error
  }
}

async function recordNew(dir: string, plan: PortPlan, contract: Seed): Promise<OpenedNetwork> {
  const record = { ...plan, ...summaryOf(contract) }
  await writeRecord(dir, record)
  return { ...record, dir, isNew: true, nodeDirs: listNodeDirs(dir, plan.nodes), note: contract.note }
}

function summaryOf({ name, description, sample }: Seed): Pick<NetworkRecord, 'contract' | 'description' | 'sample'> {
  return { contract: name, description, sample }
}

function listNodeDirs(dir: string, nodes: number): string[] {
  return Array.from({ length: nodes }, (_, index) => nodeDir(dir, index))
}

/** Changes keys of hp.cfg of every node of a stopped network. */
async function changeNodes(
  dir: string,
  nodes: number,
  change: (index: number, old: Record<string, unknown>) => object
): Promise<void> {
  for (const [index, path] of listNodeDirs(dir, nodes).entries()) {
    const value = await readConfigValues(path)
    await writeConfig(path, { ...value, ...change(index, value) })
  }
}

/** Takes back what the last program was granted, and grants what this one asks for. Keys that were set by hand stay. */
function regrant(dir: string, nodes: number, { keys }: Contract): Promise<void> {
  return changeNodes(dir, nodes, (_, old) => {
    const granted = Object.keys(grantAll(old.binsettings as string[] | undefined))
    return { ...Object.fromEntries(granted.map((key) => [key, undefined])), ...keys }
  })
}

/** Gives the nodes of a stopped network other ports. */
async function moveNetwork(dir: string, record: NetworkRecord, plan: PortPlan): Promise<NetworkRecord> {
  await changeNodes(dir, record.nodes, (index) => addressKeysOf(plan, index))
  const moved = { ...record, ...plan }
  await writeRecord(dir, moved)
  return moved
}

/** Installs the program again and keeps the state. A user who names the contract again expects its current version. */
async function renewProgram(
  { dir, flags = {} }: NetworkOptions,
  record: NetworkRecord,
  contract: Contract
): Promise<NetworkRecord> {
  const first = nodeDir(dir, 0)
  if (await isDeployed(first))
    throw new CliError(`${dir} runs a deployed program: leave out --contract, and change it with \`hp-p2p deploy\``)
  const { binary, binargs } = contract
  const { args } = (await loadConfig(first, { checkFiles: false })).contract
  await confirmDefaults({ args, findRoot: async () => first }, { args: [binargs].flat() }, flags)
  for (const path of listNodeDirs(dir, record.nodes)) {
    await contract.installProgram(path)
    await makeDurable(join(path, 'bin'))
  }
  await changeNodes(dir, record.nodes, () => ({ binary, binargs }))
  await regrant(dir, record.nodes, contract)
  return { ...record, ...summaryOf(contract) }
}

/** A HotPocket contract is part of its state, so a new version begins a new chain. The keys and the contract id stay. */
async function redeploy(dir: string, plan: PortPlan, named: string): Promise<OpenedNetwork> {
  const nodeDirs = listNodeDirs(dir, plan.nodes)
  const configs = await Promise.all(nodeDirs.map((path) => loadConfig(path, { checkFiles: false })))
  const contract = await readDevkitFolder(named, dir, { contractId: configs[0]?.contractId })
  // The new nodes are made aside, so that a mistake in the folder leaves the old network as it is.
  await withTempDir(join(dir, 'deploy-'), async (aside) => {
    const keys = configs.map((config) => config.keys)
    await createNodes(aside, plan, contract, keys)
    // Free ports do not prove that the nodes are stopped, because --base-port may name others.
    for (const path of nodeDirs) await (await acquireNodeLock(path, 'command')).release()
    for (const [index, path] of nodeDirs.entries()) {
      await rename(path, join(aside, `old${index}`))
      await rename(nodeDir(aside, index), path)
    }
  })
  const emptied = 'the old ledgers and state are replaced; leave out --contract to keep them'
  return await recordNew(dir, plan, { ...contract, note: [emptied, contract.note ?? []].flat().join('\n') })
}

async function reopenNetwork(options: NetworkOptions, record: NetworkRecord): Promise<OpenedNetwork> {
  const { dir, contract: named } = options
  for (const path of listNodeDirs(dir, record.nodes)) await refuseNewerFormat(path)
  if (options.nodes !== undefined && options.nodes !== record.nodes) {
    throw new CliError(
      `${dir} holds a network of ${formatCount(record.nodes, 'node')}, not ${options.nodes}: choose another --dir`
    )
  }
  const kind = interfaceOf(record)
  if ((options.interface ?? kind) !== kind) {
    throw new CliError(`${dir} holds a network with the interface ${kind}: choose another --dir`)
  }
  const namesOf = async (path: string) =>
    kind === 'hotpocket' ? [nameOfFile(resolve(path))] : namesOfContract(path, options.flags)
  if (named !== undefined && !(await namesOf(named)).includes(record.contract)) {
    const remedy = 'leave out --contract to keep using it, or choose another --dir'
    throw new CliError(`${dir} holds a network with the contract ${record.contract}, not ${named}: ${remedy}`)
  }
  const { basePort = record.basePort } = options
  const moved = kind === 'hotpocket' ? devkitPorts(basePort, record.nodes) : { nodes: record.nodes, basePort }
  const wanted = basePort === record.basePort ? record : moved
  const taken = await findTakenPort(wanted)
  if (taken !== null) {
    throw new CliError(`port ${taken} is taken: is this network already running? If not, choose another --base-port`)
  }
  if (kind === 'hotpocket' && named !== undefined) return await redeploy(dir, wanted, named)
  let current = wanted === record ? record : await moveNetwork(dir, record, wanted)
  let note: string | null = null
  if (named !== undefined) {
    await withContract(named, options, async (contract) => {
      current = await renewProgram(options, current, contract)
      note = contract.note
    })
  }
  if (options.prepared !== undefined) {
    await regrant(dir, record.nodes, options.prepared)
    note = options.prepared.note
  }
  await writeRecord(dir, current)
  const nodeDirs = listNodeDirs(dir, record.nodes)
  for (const path of nodeDirs) await loadConfig(path)
  return { ...current, dir, isNew: false, nodeDirs, note }
}

/**
 * A local network has throwaway keys, so it runs on any machine, but only while no other machine can reach it and no
 * hp.cfg demands the sandbox.
 */
async function findLackOf({ dir, nodeDirs }: OpenedNetwork): Promise<string | null> {
  const all = await Promise.all(nodeDirs.map(readConfigValues))
  const confined = all.filter(({ sandbox }) => sandbox !== 'off')
  const mayTurnOff = confined.length > 0 && confined.every(({ ip, sandbox }) => ip === HOST && sandbox !== 'on')
  return mayTurnOff ? await findSandboxLack(nodeDir(dir, 0)) : null
}

/** Opens the network that lies in a directory, or makes a new one there. */
export async function openNetwork(options: NetworkOptions): Promise<Network> {
  const record = await readRecord(options.dir)
  const network = await (record === null ? createNetwork(options) : reopenNetwork(options, record))
  return { ...network, sandboxLack: await findLackOf(network) }
}
