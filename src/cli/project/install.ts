/**
 * Deploys an edited program on the local network of `hp-p2p dev`. It takes the same steps as `hp-p2p deploy`, but
 * approves on all nodes, and waits for the program's trial, which is its first execution.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { ADAPTER_FILE, adaptedOf, toArguments } from '../../adapters/index.ts'
import { WIRE } from '../../base/model/wire.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { ProgramStore } from '../../governance/deploy/store.ts'
import { copyFiles } from '../../governance/programs/files.ts'
import { manifestHash } from '../../governance/programs/manifest.ts'
import { adminPost, adminRequest, type Deployment, type UndoneDeploy } from '../../operator/admin-api/index.ts'
import { type ConfirmOptions, confirmDefaults } from '../deploy/confirm-defaults.ts'
import { findUndone } from '../deploy/undone.ts'
import type { Cluster } from '../devnet/cluster.ts'
import { CliError } from '../errors.ts'
import { LONG_TASK_TIMEOUT_MS } from '../operator/long-task.ts'
import { beginTimes } from './adapters/index.ts'
import type { Program } from './prepare.ts'

const AGREEMENT_TIMEOUT_MS = 90_000
const POLL_MS = 50

/** The network has gone back to the program before this one. The nodes' output has shown what it printed. */
export class UndoneError extends CliError {
  /** The ledger of the trial. */
  readonly seq: number

  constructor({ seq, result, reason }: UndoneDeploy) {
    super(
      `the contract ${result === 'void' ? 'gives different results' : 'fails'} in ledger ${seq}${reason ? `: ${reason}` : ''}`
    )
    this.seq = seq
  }
}

/** A kept network stops at changed defaults, and gets the times of files, as a real one does. */
async function chooseManifest({ manifest }: Program, dir: string, { hash }: Deployment, options: ConfirmOptions) {
  const now = adaptedOf(manifest)
  if (now === null) return manifest
  const { lacksWorld = false } = await adminRequest(dir, '/v1/programs')
  const inForce = await adminPost(dir, '/v1/programs/describe', { hash }, { timeoutMs: LONG_TASK_TIMEOUT_MS })
  await confirmDefaults({ args: inForce.args, findRoot: async () => dir }, manifest, options)
  const current = hash === ORIGINAL_PROGRAM ? manifest : inForce
  const { begins } = await beginTimes(now, adaptedOf(current), { dir, lacksWorld })
  if (!begins) return manifest
  return { ...manifest, args: [ADAPTER_FILE, ...toArguments({ ...now, options: { ...now.options, times: true } })] }
}

/**
 * Deploys a program with every node's approval. Returns its first ledger, or null if it was in force already.
 *
 * @throws UndoneError
 */
export async function installProgram(
  program: Program,
  { nodes, signal }: Cluster,
  options: ConfirmOptions
): Promise<number | null> {
  const dirs = nodes.filter((node) => node.isAlive).map((node) => node.dir)
  const [first] = dirs
  if (first === undefined) throw new CliError('all nodes have stopped')
  const waitFor = async <T>(what: string, find: () => Promise<T | false>): Promise<T> => {
    for (const endMs = Date.now() + AGREEMENT_TIMEOUT_MS; Date.now() < endMs; await delay(POLL_MS, null, { signal })) {
      const found = await find()
      if (found !== false) return found
    }
    throw new CliError(`the nodes do not agree on ${what}: \`hp-p2p status ${first}\` says why`)
  }
  // A network that an older release created upgrades its wire version with its first ledgers.
  for (const dir of dirs)
    await waitFor('the wire version', async () => (await adminRequest(dir, '/v1/programs')).wireVersion === WIRE.newest)
  const findLast = async () => (await adminRequest(first, '/v1/programs')).deployments.at(-1) as Deployment
  // An interrupted run may have left a trial behind.
  const before = await waitFor('the last program', async () => {
    const last = await findLast()
    return last.trial !== 'running' && last
  })
  const manifest = await chooseManifest(program, first, before, options)
  const hash = manifestHash(manifest)
  const findInForce = async () => {
    const last = await findLast()
    if (last.hash === hash) return last.trial !== 'running' && last.seq
    const undone = await findUndone(first, hash, before.seq)
    if (undone === null) return false
    throw new UndoneError(undone)
  }
  const isInForce = before.hash === hash
  await Promise.all(
    dirs.map((dir) => new ProgramStore(dir).add(manifest, (root) => copyFiles(manifest.files, program.sourceOf, root)))
  )
  // Approving the program in force withdraws what an interrupted run has approved.
  const request = { wish: { kind: 'program' as const, hash } }
  await Promise.all(dirs.map((dir) => adminPost(dir, '/v1/wishes', request, { timeoutMs: LONG_TASK_TIMEOUT_MS })))
  return isInForce ? null : await waitFor('the new program', findInForce)
}
