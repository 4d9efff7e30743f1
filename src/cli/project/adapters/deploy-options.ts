/**
 * Adds the two adapter options that a project cannot decide, because they depend on the network and its program.
 *
 * Invariant: an operator who deploys the same project after the quorum gets the same arguments, and so the same hash.
 */
import { adaptedOf, toArguments } from '../../../adapters/arguments.ts'
import { ADAPTER_FILE } from '../../../adapters/options.ts'
import type { ContractManifest } from '../../../governance/programs/manifest.ts'
import { choosesFirstPort, findRelease } from './changed-defaults.ts'
import { choosePortRule, type Program } from './port-rule.ts'
import { beginTimes, type Network } from './times-rule.ts'

/** Returns the program that is to replace `current`, and what its operator should know. */
export async function addDeployOptions(
  next: ContractManifest,
  current: Program,
  network: Network
): Promise<{ manifest: ContractManifest; notes: string[] }> {
  const [old, now] = [adaptedOf(current), adaptedOf(next)]
  if (now === null) return { manifest: next, notes: [] }
  const { begins, notes } = await beginTimes(now, old, network)
  const isComparable = old !== null && !choosesFirstPort({ ...old, release: await findRelease(network.dir) })
  const portrule = choosePortRule(next, current, isComparable)
  const { portrule: _, ...own } = now.options
  const options = { ...own, ...(begins && { times: true }), ...(portrule && { portrule }) }
  return { manifest: { ...next, args: [ADAPTER_FILE, ...toArguments({ ...now, options })] }, notes }
}
