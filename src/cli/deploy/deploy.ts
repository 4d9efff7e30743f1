/**
 * The work of `hp-p2p deploy`, which replaces the contract's program on the whole network.
 *
 * A program is identified by the hash of its manifest, which lists its files and its command. The command builds the
 * program, shows what changes, checks it, stores its files in each named node's directory, and submits those nodes'
 * approvals of the hash. Other nodes fetch the files from their peers.
 *
 * The program comes into force once a quorum has approved it. Its first execution is a trial: if that fails, or the
 * validators disagree on its result, the network rolls back to the previous program, and the deploy is "undone".
 */

import { stat } from 'node:fs/promises'
import type { Hash } from '../../base/model/index.ts'
import { BEING_UPGRADED, WIRE } from '../../base/model/wire.ts'
import { hasLeftRoot } from '../../base/system/credentials.ts'
import { refuseNewerFormat } from '../../base/system/directory-lock.ts'
import { asOwnerOf } from '../../base/system/directory-owner.ts'
import { statOrNull } from '../../base/util/files.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { describeGrantCost, formatNeeds, loadConfig, readRecoveries } from '../../config/index.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { findLastDeploy, hasRun, isUndone, traceRollbacks, withoutUndone } from '../../governance/deploy/history.ts'
import { checkStoredProgram, findStoredRoot } from '../../governance/deploy/outdated.ts'
import { ProgramStore } from '../../governance/deploy/store.ts'
import { nameProgram } from '../../governance/deploy/undone-words.ts'
import { checkBudget, raiseByConfigSet } from '../../governance/programs/budget.ts'
import { CLOSING_ADVICE } from '../../governance/programs/exposure.ts'
import { copyFiles } from '../../governance/programs/files.ts'
import { manifestHash } from '../../governance/programs/manifest.ts'
import { holdsSeedData } from '../../governance/programs/seed-data.ts'
import {
  AdminError,
  adminPost,
  adminRequest,
  type Deployment,
  type ProgramView
} from '../../operator/admin-api/index.ts'
import { CliError, usageError } from '../errors.ts'
import { type ApprovalOptions, describePending, submitApproval, waitMsOf } from '../operator/approvals.ts'
import { LONG_TASK_TIMEOUT_MS, untilSignal } from '../operator/long-task.ts'
import { loadShownNames } from '../operator/node-names.ts'
import { warnIfExposed } from '../operator/open-network.ts'
import { warnIfUnsignedRefused } from '../operator/signed-only.ts'
import type { JsonOption } from '../options.ts'
import type { Network } from '../project/adapters/index.ts'
import { addDeployOptions, isAdapter, refuseHiddenBinary, withoutSpentData } from '../project/adapters/index.ts'
import { findUndecided, formatDenial, type GrantOptions } from '../project/grants.ts'
import { type PrepareOptions, type Program, prepareProgram } from '../project/prepare.ts'
import type { CommandOptions } from '../project/start-command.ts'
import { buildAsOwner } from '../sudo/build.ts'
import { printable, printFields, printLine, printNote, printValue } from '../terminal/output.ts'
import { completePrefix, readPrefix } from '../terminal/prefix.ts'
import { inWorkFolder } from '../work-folder.ts'
import { awaitFirstRun, awaitTrial } from './await-execution.ts'
import { describeChanges, findChanges } from './changes.ts'
import { type ConfirmOptions, confirmDefaults } from './confirm-defaults.ts'
import { type DryRunTarget, finishDryRun, showTextChanges, tryForSkippedStep, tryOnCopy } from './dry-run.ts'
import { refuseSkippedStep, warnOfProgramFaults } from './faults.ts'
import { refuseUndone } from './undone.ts'

export interface DeployOptions extends ApprovalOptions, CommandOptions, ConfirmOptions, Pick<GrantOptions, 'deny'> {
  dryRun?: boolean
  /** False if a dry run is not to run the program. */
  try?: boolean
  /** Lets a dry run try a program that is named by its hash, even where no sandbox confines it. */
  unconfined?: boolean
}

interface Target extends DryRunTarget {
  /** The arguments without the adapter options that a deploy adds. A hash does not tell which those are. */
  ownArgs?: string[]
  wantsSignedOnly?: boolean | undefined
}

/** A program in force that no node has any more must not block its replacement. */
const LOST: ProgramView = { binary: '', args: [], files: [] }

const HOLDS_SEED_DATA =
  'note: the program holds its seed data, in bin/hp-first-data. Nodes can erase that only after a later deploy has replaced this program'

const TAKES_UNSIGNED =
  'warning: contract.json sets "unsignedinputs": "off", but this network accepts unsigned inputs, and a deploy cannot change that. ' +
  "A node to which a user has connected can add inputs in that user's name. To rule that out, start a new network from this project"

/** @param fetch makes the node fetch the program's files from its peers, without approving it */
function describeProgram(dir: string, hash: Hash, signal?: AbortSignal, fetch?: boolean): Promise<ProgramView> {
  return adminPost(dir, '/v1/programs/describe', { hash, fetch }, { timeoutMs: LONG_TASK_TIMEOUT_MS, signal })
}

export async function listDeployments(dir: string, options: JsonOption): Promise<void> {
  const { deployments } = await adminRequest(dir, '/v1/programs')
  const pending = (await adminRequest(dir, '/v1/config')).pending.filter(
    ({ wish: approval }) => approval.kind === 'program'
  )
  if (options.json) return printValue({ deployments, pending })
  const mark = (deployment: Deployment) => {
    if (isUndone(deployment))
      return ` (undone: its first execution ${deployment.trial === 'void' ? 'was void' : 'failed'})`
    if (deployment !== deployments.at(-1)) return ''
    return deployment.trial === 'running' ? ' (on trial)' : ' (in force)'
  }
  printFields(deployments.map((each) => [`from ledger ${each.seq}`, nameProgram(each.hash) + mark(each)]))
  const names = await loadShownNames(dir)
  for (const change of pending) printLine(describePending(change, names))
}

/** Approves a program on the nodes in `dirs`. `named` is a path, a hash, `previous` or `original`. */
export async function deploy(dirs: string[], named: string, options: DeployOptions): Promise<void> {
  const dir = dirs[0] as string
  const { deployments, refusal, wireVersion, lacksWorld } = await adminRequest(dir, '/v1/programs')
  if (refusal !== null) throw new CliError(refusal)
  // A node of 0.12 does not refuse this, and today's adapter would get no agreed world there.
  if (wireVersion < WIRE.oldestPeer) throw new CliError(BEING_UPGRADED)
  const inForce = (deployments.at(-1) as Deployment).hash
  const current = await describeProgram(dir, inForce).catch((error: unknown) => {
    if (error instanceof AdminError && error.code === 'not-found') return LOST
    throw error
  })
  const known = findHash(named, deployments) ?? (await completeHash(dir, named, deployments, options))
  if (known !== null && (options.binary ?? options.binargs ?? options.adapter) !== undefined)
    throw usageError(
      'a hash covers the command too: --binary, --binargs and --adapter apply only with a file or folder'
    )
  const secretKeys = known === null ? await readSecretKeys(dirs) : []
  const destination = { dir, inForce: { hash: inForce, files: current.files }, lacksWorld, wireVersion }
  const { hash, trial } = await untilSignal((signal) =>
    inWorkFolder('deploy', async (workDir) => {
      const target =
        known === null
          ? await prepare(named, { ...options, replaces: current, secretKeys, workDir, signal }, destination)
          : { hash: known, program: await describeProgram(dir, known, signal, options.dryRun) }
      const view = await show(target, inForce, current, options)
      if (options.dryRun && !options.json)
        await showTextChanges(dir, { hash: inForce, program: current }, target, workDir)
      const last = findLastDeploy(deployments)
      if (isUndone(last) && last.hash === target.hash)
        printNote(
          `this program was undone at ledger ${last.seq + 1}, and \`hp-p2p status\` says why: a quorum's approvals try it again`
        )
      const leftAt = traceRollbacks(deployments).abandoned.get(target.hash)
      if (leftAt !== undefined)
        printNote(
          `warning: the network rolled back this program at ledger ${leftAt}, and deploying it undoes that rollback. If you meant to roll back, that has already happened: to withdraw this approval, deploy ${nameProgram(inForce)}`
        )
      const signedOnly = (await adminRequest(dir, '/v1/config')).agreed.signedOnly === true
      if (target.wantsSignedOnly && !signedOnly) printNote(TAKES_UNSIGNED)
      warnIfUnsignedRefused(signedOnly, target.program.settings, current.settings)
      warnIfExposed(target.program.settings, (await adminRequest(dir, '/v1/status')).isClosed, CLOSING_ADVICE)
      await warnOfLongBudget(dir, target.program)
      // Deploying the program in force withdraws an approval, which no check may prevent.
      for (const each of target.hash === inForce ? [] : dirs) await requireDecision(each, target.program, options)
      // A node checks this before it approves, which a dry run does not reach.
      const outdated = options.dryRun && known !== null && known !== inForce && (await checkStoredProgram(dir, known))
      if (outdated) throw new CliError(outdated)
      // A rollback must not wait, and the operators know a program that has run here.
      if (!hasRun(deployments, target.hash)) {
        const findRoot = () =>
          describeProgram(dir, target.hash, signal, true).then(() => findStoredRoot(dir, target.hash))
        const next = target.ownArgs ? { args: target.ownArgs } : { args: target.program.args, findRoot }
        await confirmDefaults({ args: current.args, findRoot: async () => dir }, next, options)
        if (!options.dryRun && (await statOrNull(`${dir}/state/migrations.sums`)) !== null) {
          if (known !== null) await describeProgram(dir, known, signal, true)
          await tryForSkippedStep(dir, target, workDir, signal)
        }
      }
      for (const each of options.dryRun ? [] : dirs) {
        await asOwnerOf(each, async () => target.store?.(each))
        signal.throwIfAborted()
      }
      const isTried = options.dryRun && options.try !== false
      // A hash stands for another party's code, which the operator has had no chance to read yet.
      const isTrusted = known === null || hasRun(deployments, known) || options.unconfined === true
      const trial = isTried ? await tryOnCopy(dir, target, { workDir, isTrusted }, signal) : null
      if (options.dryRun && options.json) printValue({ ...view, trial })
      return { ...target, trial }
    })
  )
  if (options.dryRun) return finishDryRun(trial, options.json === true)
  // A trial of this program that is under way counts as this deploy.
  const afterSeq = (deployments.at(-1) as Deployment).seq - (hash === inForce ? 1 : 0)
  const check = (each: string) => refuseUndone(each, hash, afterSeq)
  await submitApproval(dirs, { kind: 'program', hash }, options, check)
  if (options.wait === undefined) return
  const made = (await adminRequest(dir, '/v1/programs')).deployments.findLast((each) => each.hash === hash)
  await (made?.trial === undefined ? awaitFirstRun(dirs, waitMsOf(options)) : awaitTrial(dirs, made, waitMsOf(options)))
  const faults = (await adminRequest(dir, '/v1/status')).lastExecution?.faults
  // A script would answer a failed rollback with another one.
  if (hash === inForce || !hasRun(deployments, hash)) refuseSkippedStep(faults)
  warnOfProgramFaults(faults)
  if (!options.json) printLine(`program ${nameProgram(hash)}: in force`)
}

/** Prints the step to a program, unless JSON is wanted. Returns it for JSON. */
async function show({ hash, program }: Target, inForce: Hash, current: ProgramView, options: DeployOptions) {
  const original = inForce === ORIGINAL_PROGRAM ? current : hash === ORIGINAL_PROGRAM ? program : undefined
  if (!options.json)
    printFields([
      ['program', nameProgram(hash)],
      ['in force', nameProgram(inForce)],
      ...(await describeChanges(current, program, original?.binary))
    ])
  return { hash, replaces: inForce, ...program, changes: findChanges(current, program) }
}

/**
 * Throws if the program asks for a permission that the operator has neither granted nor denied. A node reads its grants
 * from hp.cfg only at startup. A dry run only prints a note.
 */
async function requireDecision(dir: string, program: ProgramView, options: DeployOptions): Promise<void> {
  const { grants } = await adminRequest(dir, '/v1/programs')
  const open = findUndecided(program.settings, grants, options)
  if (open.length === 0) return refuseHiddenBinary(program, grants)
  const words = `the program asks for ${open.join(', ')}, which ${dir} does not grant: set ${formatNeeds(open, grants)} in its cfg/hp.cfg and restart the node, or approve the program without that by \`${formatDenial(open)}\`${describeGrantCost(open)}`
  if (!options.dryRun) throw new CliError(words)
  printNote(printable(words))
}

async function warnOfLongBudget(dir: string, program: ProgramView): Promise<void> {
  const { agreed } = await adminRequest(dir, '/v1/config')
  const words = checkBudget(program, agreed.execTimeoutMs, raiseByConfigSet)
  if (words !== null) printNote(`warning: ${words}`)
}

/** Returns null for a path. */
function findHash(named: string, deployments: Deployment[]): Hash | null {
  if (/^[0-9a-f]{64}$/i.test(named)) return named.toLowerCase()
  if (named === 'original') return ORIGINAL_PROGRAM
  if (named !== 'previous') return null
  // After an undone deploy, the network has already rolled back. A script's `deploy previous` must not go back twice.
  if (isUndone(findLastDeploy(deployments))) {
    printNote('the last deploy was undone, so its previous program is in force: name an older one by its hash')
    return (deployments.at(-1) as Deployment).hash
  }
  const previous = withoutUndone(deployments).at(-2)
  if (previous === undefined) throw new CliError('there is no previous program: this network has run only its original')
  return previous.hash
}

/** A node whose hp.cfg has become invalid since its start must still be able to approve a program. */
async function readSecretKeys(dirs: string[]): Promise<Uint8Array[]> {
  const configs = await Promise.all(dirs.map((dir) => loadConfig(dir, { checkFiles: false }).catch(() => null)))
  return configs.flatMap((config) => (config === null ? [] : [config.keys.secretKey]))
}

/** What a deploy knows of the node that it asks. */
interface Destination extends Network {
  inForce: { hash: Hash; files: ProgramView['files'] }
  wireVersion: number
}

/** The first digits do for a program that has been in force, or that waits for approvals. A file of that name wins. */
async function completeHash(
  dir: string,
  named: string,
  deployments: Deployment[],
  { dryRun }: DeployOptions
): Promise<Hash | null> {
  const prefix = readPrefix(named)
  if (prefix === null || (await statOrNull(named)) !== null) return null
  const { pending } = await adminRequest(dir, '/v1/config')
  const deployed = deployments.map(({ hash }) => hash)
  const offered = pending.flatMap(({ wish }) => (wish.kind === 'program' ? [wish.hash] : []))
  const isOffered = !dryRun && !deployed.some((hash) => hash.startsWith(prefix))
  return completePrefix(prefix, [...deployed, ...offered], {
    kind: 'program',
    shownBy: 'hp-p2p deploy --list',
    isOffered
  })
}

async function build(path: string, options: PrepareOptions): Promise<Program> {
  const found = await stat(path).catch((error: unknown) => {
    if (errorCodeOf(error) === 'EACCES')
      throw new CliError(
        hasLeftRoot()
          ? `${path} is built as its owner, who cannot reach it: move it, or change its owner`
          : `${path} cannot be read by this user: put it where the node's user may read`
      )
    return null
  })
  const mayBeInstalled = isAdapter(options.adapter) && options.binary === undefined
  if (!found?.isFile() && !found?.isDirectory() && !mayBeInstalled)
    throw new CliError(`there is no file or folder ${path}: name one, or a hash of 64 digits, "previous" or "original"`)
  return await prepareProgram(path, options)
}

/** The command itself stores the files, because a node that runs as a service may not see the operator's folders. */
async function prepare(
  path: string,
  options: PrepareOptions & { replaces: ProgramView },
  to: Destination
): Promise<Target> {
  const { fullNetworkId } = await adminRequest(to.dir, '/v1/id')
  const hashes = await readRecoveries(to.dir)
  // A client needs the numbers only of several. With one, operators on release 0.13 still build the same program.
  const { recoveries } = hashes.length > 1 ? await adminRequest(to.dir, '/v1/recoveries') : { recoveries: hashes }
  const target = { network: fullNetworkId, recoveries }
  const built = await buildAsOwner(path, options.workDir, (workDir) =>
    build(path, { ...options, target, workDir, nodeDir: to.dir })
  )
  const added = await addDeployOptions(built.manifest, options.replaces, to)
  const program = { ...built, manifest: added.manifest }
  const { notes, wantsSignedOnly } = program
  for (const note of [...added.notes, ...notes]) printNote(printable(note))
  const { manifest, sourceOf } = await withoutSpentData(program, to.dir, options.workDir, to.inForce)
  if (holdsSeedData(manifest.files)) printNote(HOLDS_SEED_DATA)
  const store = async (dir: string) => {
    await refuseNewerFormat(dir)
    await new ProgramStore(dir).add(manifest, (root) => copyFiles(manifest.files, sourceOf, root))
  }
  return { hash: manifestHash(manifest), program: manifest, ownArgs: added.ownArgs, store, wantsSignedOnly }
}
