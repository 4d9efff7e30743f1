import { stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import {
  AdminError,
  adminPost,
  adminRequest,
  type Deployment,
  type ProgramView,
  refuseAsRoot,
  refuseNewerFormat
} from '../../admin/index.js'
import { withTempDir } from '../../base/files.js'
import { shellWord } from '../../base/shell-word.js'
import { errorCodeOf } from '../../base/thrown.js'
import { ORIGINAL_PROGRAM } from '../../consensus/wishes.js'
import type { Hash } from '../../model/index.js'
import { ProgramStore } from '../../node/deploy/store.js'
import { copyFolder } from '../../node/program/folders.js'
import { manifestHash } from '../../node/program/manifest.js'
import { CliError, usageError } from '../errors.js'
import { LONG_TASK_TIMEOUT_MS, untilSignal } from '../operator/long-task.js'
import { describePending, nameProgram, type WishOptions, wishOn } from '../operator/wishes.js'
import type { JsonOption } from '../options.js'
import { type BundleOptions, createBundle } from '../project/prepare.js'
import { printFields, printLine, printValue } from '../terminal/output.js'
import { describeChanges, findChanges } from './changes.js'

export interface DeployOptions extends WishOptions, BundleOptions {
  dryRun?: boolean
}

interface Target {
  hash: Hash
  program: ProgramView
}

const FIRST_RUN_WAIT_MS = 15_000
const POLL_MS = 200
/** A program in force that no node has any more must not block its replacement. */
const LOST: ProgramView = { binary: '', args: [], files: [] }

function describeProgram(dir: string, hash: Hash): Promise<ProgramView> {
  return adminPost(dir, '/v1/programs/describe', { hash }, { timeoutMs: LONG_TASK_TIMEOUT_MS })
}

export async function listDeployments(dir: string, options: JsonOption): Promise<void> {
  const { deployments } = await adminRequest(dir, '/v1/programs')
  const pending = (await adminRequest(dir, '/v1/config')).pending.filter(({ wish }) => wish.kind === 'program')
  if (options.json) return printValue({ deployments, pending })
  const mark = (index: number) => (index === deployments.length - 1 ? ' (in force)' : '')
  printFields(deployments.map(({ hash, seq }, index) => [`from ledger ${seq}`, nameProgram(hash) + mark(index)]))
  for (const change of pending) printLine(describePending(change))
}

/** Approves a program on the nodes in `dirs`. `named` is a path, a hash, `previous` or `original`. */
export async function deploy(dirs: string[], named: string, options: DeployOptions): Promise<void> {
  const dir = dirs[0] as string
  const { deployments, refusal } = await adminRequest(dir, '/v1/programs')
  if (refusal !== null) throw new CliError(refusal)
  const inForce = (deployments.at(-1) as Deployment).hash
  const current = await describeProgram(dir, inForce).catch((error: unknown) => {
    if (error instanceof AdminError && error.code === 'not-found') return LOST
    throw error
  })
  const known = findHash(named, deployments)
  if (known !== null && (options.binary ?? options.binargs) !== undefined)
    throw usageError('a hash covers the command too: --binary and --binargs go only with a file or folder')
  const { hash, program } =
    known === null
      ? await stage(dirs, named, current, options)
      : { hash: known, program: await describeProgram(dir, known) }
  if (!options.json)
    printFields([
      ['program', nameProgram(hash)],
      ['in force', nameProgram(inForce)],
      ...describeChanges(current, program)
    ])
  if (options.dryRun) {
    if (options.json) return printValue({ hash, replaces: inForce, ...program, changes: findChanges(current, program) })
    return printLine('This was a dry run: nothing is approved.')
  }
  await wishOn(dirs, { kind: 'program', hash }, options)
  if (options.wait !== undefined && hash !== inForce) await checkFirstRun(dirs, inForce)
}

/** Returns null for a path. */
function findHash(named: string, deployments: Deployment[]): Hash | null {
  if (/^[0-9a-f]{64}$/i.test(named)) return named.toLowerCase()
  if (named === 'original') return ORIGINAL_PROGRAM
  if (named !== 'previous') return null
  const previous = deployments.at(-2)
  if (previous === undefined) throw new CliError('there is no previous program: this network has run only its original')
  return previous.hash
}

/** The command itself stores the files, because a node that runs as a service may not see the operator's folders. */
async function stage(dirs: string[], path: string, current: ProgramView, options: DeployOptions): Promise<Target> {
  const found = await stat(path).catch((error: unknown) => {
    if (errorCodeOf(error) === 'EACCES')
      throw new CliError(`${path} is closed to this user: put it where the node's user may read`)
    return null
  })
  if (!found?.isFile() && !found?.isDirectory())
    throw new CliError(`there is no file or folder ${path}: name one, or a hash of 64 digits, "previous" or "original"`)
  return await untilSignal((signal) =>
    withTempDir(join(tmpdir(), 'hp-p2p-deploy-'), async (workDir) => {
      const { bin, manifest } = await createBundle(path, current, options, workDir, signal)
      for (const dir of options.dryRun ? [] : dirs) {
        await refuseAsRoot(dir)
        await refuseNewerFormat(dir)
        await new ProgramStore(dir).add(manifest, (root) => copyFolder(bin, join(root, 'bin')))
        signal.throwIfAborted()
      }
      return { hash: manifestHash(manifest), program: manifest }
    })
  )
}

/** Throws if the new program's first run fails. An idle network may not run it in time, which is no failure. */
async function checkFirstRun(dirs: string[], before: Hash): Promise<void> {
  const dir = dirs[0] as string
  const { seq } = (await adminRequest(dir, '/v1/programs')).deployments.at(-1) as Deployment
  for (const endMs = Date.now() + FIRST_RUN_WAIT_MS; Date.now() < endMs; await delay(POLL_MS)) {
    const { lastExecution: run } = await adminRequest(dir, '/v1/status')
    if (run === null || run.seq < seq) continue
    if (run.status === 'ok') return
    const back = `hp-p2p deploy ${dirs.map(shellWord).join(' ')} ${nameProgram(before)}`
    throw new CliError(
      `the program is in force, and failed for ledger ${run.seq} (${run.reason}): \`${back}\` goes back`
    )
  }
}
