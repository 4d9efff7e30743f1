/** Shows programs to operators, and checks a program before this validator approves it. */
import { access } from 'node:fs/promises'
import { join } from 'node:path'
import { AdminError, type DeploymentsView, type ProgramView } from '../../admin/index.js'
import { errorCodeOf, messageOf } from '../../base/thrown.js'
import { contractPaths, findOriginalRoot } from '../../config/index.js'
import { ORIGINAL_PROGRAM } from '../../consensus/wishes.js'
import { resolveBinary } from '../../contract/binary.js'
import { CONTRACT_PATH } from '../../contract/process/command.js'
import type { Hash } from '../../model/index.js'
import { WIRE, wireOf } from '../../model/wire.js'
import { readDeployments } from '../deploy/history.js'
import { NodeError } from '../errors.js'
import { checkReplaceable } from '../program/folders.js'
import { chooseCommand, readManifest } from '../program/manifest.js'
import type { NodeView } from './node-view.js'

const SELF_UPGRADING =
  'a hotpocket contract lies in the agreed state and replaces itself: send it the new version as an input, and let it write the files, and bin_path in patch.cfg'

function findRefusal({ chain, wire, wishes }: NodeView): string | null {
  if (chain.agreed.interface === 'hotpocket') return SELF_UPGRADING
  if (wireOf(chain.agreed) >= WIRE.programs) return null
  return (
    wire.describeDelay(wishes.own) ?? `the validators have yet to agree on wire version ${WIRE.programs}: try again`
  )
}

export async function viewDeployments(node: NodeView): Promise<DeploymentsView> {
  return { deployments: await readDeployments(node.ledgers), refusal: findRefusal(node) }
}

export function describeProgram(node: NodeView, hash: Hash, signal: AbortSignal): Promise<ProgramView> {
  const reading = hash === ORIGINAL_PROGRAM ? readManifest(node.config) : node.programs.fetcher.manifest(hash, signal)
  return reading.catch(refuse)
}

/** Fetches a program before its approval. The quorum that puts it in force can therefore run it and hand it on. */
export async function prepareApproval(node: NodeView, hash: Hash): Promise<void> {
  const refusal = findRefusal(node)
  if (refusal !== null) throw new AdminError('bad-request', refusal)
  const { programs, config, signal } = node
  await checkBin(config.dir)
  if (hash === ORIGINAL_PROGRAM) return await checkOriginal(config.dir)
  const { command } = await chooseCommand(await programs.fetcher.program(hash, signal).catch(refuse))
  try {
    resolveBinary(command.startsWith('state/') ? config.dir : programs.store.rootOf(hash), command, CONTRACT_PATH)
  } catch {
    throw new AdminError('bad-request', `the program starts with ${command}, which this node cannot run: install it`)
  }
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

async function checkOriginal(dir: string): Promise<void> {
  const saved = join(await findOriginalRoot(dir), 'bin')
  await access(saved).catch(() => {
    throw new AdminError('bad-request', `the original program is gone from ${saved}: put it back, or deploy its files`)
  })
}

function refuse(error: unknown): never {
  throw error instanceof NodeError ? new AdminError('not-found', error.message) : error
}
