/** The local network that `hp-p2p dev` keeps in a project's .devnet folder, so that the state lasts between runs. */

import { join } from 'node:path'
import { acquireNodeLock, refuseNewerFormat } from '../../base/system/directory-lock.ts'
import { listIfThere, removeAll } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { CONFIG_KEYS, isContractDir } from '../../config/index.ts'
import { type Contract, contractOf } from '../devnet/contract.ts'
import { type Network, openNetwork } from '../devnet/network.ts'
import { DEFAULT_NODES, findFreePorts, findTakenPort, requireFreePorts } from '../devnet/ports.ts'
import { CliError } from '../errors.ts'
import { DEV_NETWORK } from './build.ts'
import { type ExecTimeoutOption, warnOfLongBudget } from './exec-timeout.ts'
import type { Project } from './project.ts'

/** The manual's clients connect to a single node's default port. */
const USUAL_BASE_PORT = CONFIG_KEYS.pubport.fallback as number

export interface DevNetworkOptions extends ExecTimeoutOption {
  nodes?: number
  basePort?: number
  reset?: boolean
}

async function requireStopped(dir: string): Promise<void> {
  if (!(await isContractDir(dir))) return
  await refuseNewerFormat(dir)
  const lock = await acquireNodeLock(dir, 'command').catch((error: unknown) => {
    throw new CliError(`is \`hp-p2p dev\` already running here? ${messageOf(error)}`)
  })
  await lock.release()
}

async function choosePort(nodes: number, given: number | undefined): Promise<number> {
  if (given !== undefined) return (await requireFreePorts({ nodes, basePort: given })).basePort
  const isFree = (await findTakenPort({ nodes, basePort: USUAL_BASE_PORT })) === null
  return isFree ? USUAL_BASE_PORT : (await findFreePorts(nodes)).basePort
}

/** Returns the project's program for a new network. */
export function foundingContractOf({ program }: Project, { exectimeout }: ExecTimeoutOption): Contract {
  warnOfLongBudget(program.manifest, { exectimeout })
  const contract = contractOf(program)
  return exectimeout === undefined ? contract : { ...contract, keys: { ...contract.keys, exectimeout } }
}

/** Opens the network that a project keeps. A network that is not new still has the program of its last run. */
export async function openDevNetwork(
  project: Project,
  options: DevNetworkOptions,
  signal: AbortSignal
): Promise<Network> {
  const dir = join(project.folder, DEV_NETWORK)
  const names = await listIfThere(dir)
  const kept = names.filter((name) => /^node\d+$/.test(name))
  for (const name of kept) await requireStopped(join(dir, name))
  const isNew = options.reset === true || names.length === 0
  const nodes = options.nodes ?? (isNew ? DEFAULT_NODES : kept.length)
  if (!isNew && !names.includes('devnet.json')) throw new CliError(`${dir} is incomplete: --reset makes a new network`)
  if (!isNew && nodes !== kept.length)
    throw new CliError(`${dir} has ${formatCount(kept.length, 'node')}: --reset makes a new network`)
  const basePort = await choosePort(nodes, options.basePort)
  const prepared = isNew ? foundingContractOf(project, options) : contractOf(project.program)
  if (isNew) await removeAll(dir)
  return openNetwork({ dir, nodes, basePort, contract: undefined, prepared, hasColdNode: true, signal })
}
