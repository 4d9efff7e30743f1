/**
 * Decides which files are excluded when a program or an initial state is packaged for other nodes: likely secrets, and
 * litter such as editors' backups and package managers' records, which differs between machines and would change the
 * hash. protocols/deploy.md lists the rules.
 */

import { open } from 'node:fs/promises'
import { readRange, withOpen } from '../base/files.js'

/** These hold credentials or a repository's history, wherever they lie. */
const SECRET =
  /^\.(env(rc|[._-].*)?|dev\.vars(\..*)?|secrets?([.-].*)?|git|git-credentials|hg|svn|ssh|aws|gnupg|docker|kube|npmrc|yarnrc(\.yml)?|netrc|pypirc|pgpass|devnet)$/i
/** Editors, file managers and Python's tools write these beside the sources. */
const LITTER = /^(__pycache__|\.(pytest|mypy|ruff)_cache|\.DS_Store|Thumbs\.db|\.[#_].*|#.*#|.*~|\..*\.sw[a-p])$/
/** Package managers record the time, the machine and the folder of an installation here. No package needs it to run. */
const BOOKKEEPING = [
  /\/node_modules\/\.(bin|cache|modules\.yaml|package-(lock|map)\.json|pnpm-workspace-state[^/]*|pnpm\/lock\.yaml|yarn-[^/]*)$/,
  /\.dist-info\/(RECORD|INSTALLER|REQUESTED|direct_url\.json|uv_cache\.json)$/
]
/** How pip begins a package's command. The second form serves a long path, or one with spaces. */
const PIP_SCRIPT = /^#!(\/\S*python|\/bin\/sh\n'''exec')/

/** Why a file is excluded. The user is told about a secret, whereas litter is dropped silently. */
export type Omission = 'secret' | 'litter'

/**
 * Classifies the last component of a path in bin/ or state/. Directly in bin/, every hidden name counts as a secret.
 */
export function findOmission(path: string): Omission | null {
  const name = path.slice(path.lastIndexOf('/') + 1)
  if (LITTER.test(name) || (path.startsWith('bin/') && BOOKKEEPING.some((form) => form.test(path)))) return 'litter'
  return SECRET.test(name) || (name.startsWith('.') && path === `bin/${name}`) ? 'secret' : null
}

/** True if the path, or a folder above it, is excluded. */
export function isLeftOut(path: string): boolean {
  const names = path.split('/')
  return names.some((_, index) => index > 0 && findOmission(names.slice(0, index + 1).join('/')) !== null)
}

export const hasSecretName = (path: string): boolean => path.split('/').some((name) => SECRET.test(name))

/** `pip install --target` makes a folder bin/ beside the packages, whose scripts name this machine's Python. */
export const isPipScriptFolder = (name: string, siblings: readonly string[]): boolean =>
  name === 'bin' && siblings.some((other) => other.endsWith('.dist-info'))

export async function isPipScript(file: string): Promise<boolean> {
  return PIP_SCRIPT.test((await withOpen(open(file, 'r'), (opened) => readRange(opened, 0, 256))).toString())
}
