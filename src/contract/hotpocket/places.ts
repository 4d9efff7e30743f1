/**
 * Decides where a `hotpocket` contract finds its program, its state and the files around it. Existing contracts use
 * paths relative to the state, such as ../patch.cfg, so the sandbox reproduces the directory tree of a HotPocket node.
 */

import { mkdirSync } from 'node:fs'
import { basename, dirname, isAbsolute, join } from 'node:path'
import { isExecutable } from '../../base/util/executable.ts'
import { linkOwnFiles, listOwnFiles } from '../run/own-files.ts'
import { pythonVariables } from '../run/python.ts'
import type { RunContext } from '../run/types.ts'
import type { View } from '../sandbox/layout.ts'
import { kindOf } from '../sandbox/system-paths.ts'
import type { StartSpec } from '../start/types.ts'
import { argumentsOf, type Patch } from './patch.ts'
import { PATCH_NAME } from './patch-file.ts'
import { PRELOAD, PRELOAD_NAME, withPreload } from './preload.ts'
import { ensureSmallFile } from './small-files.ts'

/** The sandbox has the tree of a HotPocket node, in which the state lies four levels deep. */
const ROOT = '/contract'
const BESIDE_STATE = `${ROOT}/contract_fs/mnt/rw`
const STATE = `${BESIDE_STATE}/state`
const READ_ONLY_DIR = `${ROOT}/contract_fs/mnt/ro`
/** The names of the logs in log/, and in that tree. */
const LOGS = [
  ['node.log', 'hp.log'],
  ['contract.stdout.log', 'contract/rw.stdout.log'],
  ['contract.stderr.log', 'contract/rw.stderr.log']
] as const

/**
 * Creates the files that the contract expects, and returns how to start it. patch.cfg must lie beside `stateDir`.
 * Throws a system error.
 */
export function prepareStart(
  { spec, options, tools, execution }: RunContext,
  stateDir: string,
  patch: Patch
): StartSpec {
  const { dir, logDir, readOnly } = options
  const isSandboxed = tools.sandbox.fact.active
  const isNode = basename(patch.bin_path) === 'node'
  const environment = { ...(!isNode && pythonVariables(execution.config)), ...patch.environment }
  const start = {
    ...spec,
    binary: findProgram(patch.bin_path, stateDir),
    args: argumentsOf(patch),
    workDir: isSandboxed ? STATE : stateDir,
    agreedEnv: environment
  }
  if (readOnly !== undefined) {
    if (isSandboxed) return { ...start, view: withLogs(viewOfCopy(dir, stateDir), dir) }
    linkOwnFiles(dir, dirname(stateDir))
    return start
  }
  const preload = { from: join(logDir, PRELOAD_NAME), at: join(ROOT, PRELOAD_NAME) }
  mkdirSync(logDir, { recursive: true, mode: 0o700 })
  ensureSmallFile(preload.from, PRELOAD)
  if (!isSandboxed) return { ...start, agreedEnv: withPreload(environment, preload.from) }
  // An empty bin/ is easily lost in a copy. The sandbox would then allow no new private files, on this node alone.
  if (kindOf(join(dir, 'bin')) === null) mkdirSync(join(dir, 'bin'))
  const view = withLogs({ dirAt: BESIDE_STATE, isReadOnly: false, mounts: [preload], links: [] }, dir)
  return { ...start, view, agreedEnv: withPreload(environment, preload.at) }
}

/** Nearly all contracts name /usr/bin/node. If that file does not exist, the node's own Node.js is used instead. */
function findProgram(path: string, stateDir: string): string {
  if (isAbsolute(path)) return basename(path) === 'node' && !isExecutable(path) ? process.execPath : path
  return path === 'node' && !isExecutable(join(stateDir, path)) ? process.execPath : `./${path}`
}

/**
 * A ledger's run may replace patch.cfg or a private file by a symlink at any moment, and a mount would follow it. The
 * directory is therefore mounted elsewhere as a whole, and the private files appear beside the state as symlinks.
 */
function viewOfCopy(dir: string, stateDir: string): View {
  const names = listOwnFiles(dir).filter((name) => name !== PATCH_NAME)
  return {
    dirAt: READ_ONLY_DIR,
    isReadOnly: true,
    mounts: [
      { from: stateDir, at: STATE },
      { from: stateDir, at: join(READ_ONLY_DIR, 'state') },
      { from: join(dirname(stateDir), PATCH_NAME), at: join(BESIDE_STATE, PATCH_NAME) }
    ],
    links: names.map((name) => ({ to: join(READ_ONLY_DIR, name), at: join(BESIDE_STATE, name) }))
  }
}

/** A log that does not exist reads as empty. */
function withLogs(view: View, dir: string): View {
  for (const [ours, theirs] of LOGS) {
    const from = join(dir, 'log', ours)
    const at = join(ROOT, 'log', theirs)
    if (kindOf(from) === 'other') view.mounts.push({ from, at })
    else view.links.push({ to: '/dev/null', at })
  }
  return view
}
