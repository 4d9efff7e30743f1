/**
 * The node's side of `hp-p2p deploy`: shows the deployed programs, and checks a program before this validator approves
 * it. The node must have fetched every file, have the interpreter, and be able to replace its bin/. A quorum of
 * approvals therefore means that a quorum can run the program. The advice on a failing program is here too.
 */

import { access } from 'node:fs/promises'
import { join } from 'node:path'
import type { Hash } from '../base/model/index.ts'
import { BEING_UPGRADED, isBeingUpgraded, wireOf } from '../base/model/wire.ts'
import { NodeError } from '../base/util/node-error.ts'
import { shellWord } from '../base/util/shell-word.ts'
import { errorCodeOf, messageOf } from '../base/util/thrown.ts'
import {
  contractPaths,
  describeGrantCost,
  findOriginalRoot,
  findUnmetNeeds,
  formatNeeds,
  grantsOf
} from '../config/index.ts'
import { ORIGINAL_PROGRAM } from '../consensus/approvals.ts'
import { resolveBinary } from '../contract/binary.ts'
import { CONTRACT_PATH } from '../contract/process/command.ts'
import { readDeployments, traceRollbacks } from '../governance/deploy/history.ts'
import { checkStoredProgram } from '../governance/deploy/outdated.ts'
import { checkBudget } from '../governance/programs/budget.ts'
import { findDeployedBinary } from '../governance/programs/command.ts'
import { checkReplaceable } from '../governance/programs/folders.ts'
import { commandOf, readManifest } from '../governance/programs/published.ts'
import { findMissingPython } from '../governance/programs/python.ts'
import { AdminError, type DeploymentsView, type ProgramView } from './admin-api/index.ts'
import type { NodeView } from './node-view.ts'

const SELF_UPGRADING =
  'a hotpocket contract is part of the agreed state and replaces itself: send it the new version as an input, and let it write the files, and bin_path in patch.cfg'

/** Returns why this network accepts no deploy now, or null. */
function checkDeployable({ chain }: NodeView): string | null {
  if (chain.agreed.interface === 'hotpocket') return SELF_UPGRADING
  return isBeingUpgraded(chain.agreed) ? BEING_UPGRADED : null
}

export async function viewDeployments(node: NodeView): Promise<DeploymentsView> {
  return {
    deployments: await readDeployments(node.ledgers),
    refusal: checkDeployable(node),
    wireVersion: wireOf(node.chain.agreed),
    grants: grantsOf(node.config.contract),
    lacksWorld: node.chain.agreed.unl.some((key) => {
      if (key === node.publicKey) return node.engine.status.contract.lacksWorld
      const { connected, lacksWorld } = node.network.peer(key)
      return !connected || lacksWorld
    })
  }
}

export function describeProgram(node: NodeView, hash: Hash, signal: AbortSignal, fetch = false): Promise<ProgramView> {
  if (hash === ORIGINAL_PROGRAM) return readManifest(node.config).catch(refuse)
  const { fetcher } = node.programs
  return (fetch ? fetcher.program(hash, signal) : fetcher.manifest(hash, signal)).catch(refuse)
}

/** Fetches a program before its approval, so that its quorum can run it and hand it on. */
export async function prepareApproval(node: NodeView, hash: Hash): Promise<void> {
  const refusal = checkDeployable(node)
  if (refusal !== null) throw new AdminError('bad-request', refusal)
  const { programs, config, signal } = node
  await checkBin(config.dir)
  if (hash === ORIGINAL_PROGRAM) {
    await requireOriginal(config.dir)
    return await refuseOutdated(node, hash)
  }
  const manifest = await programs.fetcher.program(hash, signal).catch(refuse)
  const command = await findDeployedBinary(manifest, commandOf(config).binary)
  const missing = findMissingPython({ binary: command, args: manifest.args })
  if (missing !== null) throw new AdminError('bad-request', `this node cannot run the program: ${missing}: install it`)
  try {
    resolveBinary(command.startsWith('state/') ? config.dir : programs.store.rootOf(hash), command, CONTRACT_PATH)
  } catch {
    throw new AdminError('bad-request', `the program starts with ${command}, which this node cannot run: install it`)
  }
  await refuseOutdated(node, hash)
}

async function refuseOutdated({ chain, config }: NodeView, hash: Hash): Promise<void> {
  // Approving the program in force withdraws a pending approval, which must always be possible.
  if (hash === (chain.agreed.program ?? ORIGINAL_PROGRAM)) return
  const refusal = await checkStoredProgram(config.dir, hash)
  if (refusal !== null) throw new AdminError('bad-request', refusal)
}

/** Warns of an `exectimeout` that is not above the running program's budget. */
export function checkExecTimeout({ programs, config: { contract } }: NodeView, wantedMs: number): string[] {
  const words = checkBudget(programs.installedOr(contract), wantedMs, (ms) => `choose at least ${ms}`)
  return words === null ? [] : [words]
}

/** Says what the running program asks for and this node does not grant, or returns null. */
export function describeUnmetNeeds({ programs, config: { contract } }: NodeView): string | null {
  const grants = grantsOf(contract)
  const unmet = findUnmetNeeds(programs.settingsOr(contract.settings), grants)
  if (unmet.length === 0) return null
  return `the program asks for more than this node grants, and may fail here: to grant it, set ${formatNeeds(unmet, grants)} in hp.cfg and restart the node${describeGrantCost(unmet)}`
}

/** Says how a failing program is replaced. An edit of bin/ reaches one node, and a start undoes it in a deployed program. */
export async function adviseOnProgram({ chain: { agreed }, config, ledgers }: NodeView): Promise<string> {
  if (agreed.interface === 'hotpocket')
    return 'the program is in the agreed state, and only it can replace itself: send it a corrected version, if it accepts updates'
  const deploy = `hp-p2p deploy ${shellWord(config.dir)}`
  // A hash means the same to every operator, however late each of them follows the advice.
  const { before } = traceRollbacks(await readDeployments(ledgers))
  if (before !== undefined)
    return `deploy a corrected program, or roll back with \`${deploy} ${before === ORIGINAL_PROGRAM ? 'original' : before}\``
  if (agreed.unl.length > 1) return `fix the program, and put it on all nodes with \`${deploy} <program>\``
  return `fix the program in bin/, or replace it with \`${deploy} <program>\``
}

/** A node that cannot install the program in force executes nothing, so a quorum of such nodes would halt the contract. */
async function checkBin(dir: string): Promise<void> {
  await checkReplaceable(contractPaths(dir).bin).catch((error: unknown) => {
    // A switch that is under way removes files.
    if (errorCodeOf(error) === 'ENOENT') return
    const remedy = "let the node's user read and write all of it"
    throw new AdminError('bad-request', `this node cannot replace its bin/ (${messageOf(error)}): ${remedy}`)
  })
}

async function requireOriginal(dir: string): Promise<void> {
  const saved = join(await findOriginalRoot(dir), 'bin')
  await access(saved).catch(() => {
    throw new AdminError('bad-request', `the original program is gone from ${saved}: put it back, or deploy its files`)
  })
}

function refuse(error: unknown): never {
  throw error instanceof NodeError ? new AdminError('not-found', error.message) : error
}
