/**
 * Settles the adapter options that a project cannot decide, because they depend on the network and its program.
 *
 * Invariant: an operator who deploys the same project after the quorum gets the same arguments, and so the same hash,
 * unless the wire version has risen meanwhile.
 */
import { adaptedOf, toArguments } from '../../../adapters/arguments.ts'
import { ADAPTER_FILE } from '../../../adapters/options.ts'
import { findGeneration } from '../../../adapters/release.ts'
import { WIRE } from '../../../base/model/wire.ts'
import type { ContractManifest } from '../../../governance/programs/manifest.ts'
import { choosePortRule, type Program } from './port-rule.ts'
import { beginTimes, type Network } from './times-rule.ts'

const KEEPS_KEYS =
  'the server gets a UUID in Idempotency-Key unchanged, so a retry without a token may run twice: once all validators are upgraded, deploy again'

/** Returns the program that is to replace `current`, its arguments without the added options, and notes for its operator. */
export async function addDeployOptions(
  next: ContractManifest,
  current: Program,
  network: Network & { wireVersion: number }
): Promise<{ manifest: ContractManifest; ownArgs: string[]; notes: string[] }> {
  const [old, built] = [adaptedOf(current), adaptedOf(next)]
  if (built === null) return { manifest: next, ownArgs: next.args, notes: [] }
  // Otherwise the server's keys would change when the wire version rises, which no operator confirms.
  const { hashkeys, ...unhashed } = built.options
  const keepsKeys = hashkeys === true && network.wireVersion < WIRE.hashedKeys
  const now = keepsKeys ? { ...built, options: unhashed } : built
  const { begins, notes } = await beginTimes(now, old, network)
  const isComparable = (await findGeneration(network.dir)) !== 'old'
  const portrule = choosePortRule(next, current, isComparable)
  const { portrule: _, ...own } = now.options
  const options = { ...own, ...(begins && { times: true }), ...(portrule && { portrule }) }
  return {
    manifest: { ...next, args: [ADAPTER_FILE, ...toArguments({ ...now, options })] },
    ownArgs: [ADAPTER_FILE, ...toArguments(now)],
    notes: keepsKeys ? [...notes, KEEPS_KEYS] : notes
  }
}
