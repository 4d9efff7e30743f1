/**
 * Decides which files are excluded when a program or an initial state is packaged for other nodes: likely secrets, and
 * litter such as editors' backups and package managers' records, which differs between machines and would change the
 * hash. protocols/deploy.md lists the rules.
 */

import { open } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { isFile, readRange, withOpen } from '../../base/util/files.ts'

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
const INCLUDED_BYTES_MAX = 64 * 1024

/** Why a file is excluded. The user is told about a secret, whereas litter is dropped silently. */
export type Omission = 'secret' | 'litter'

/**
 * A program lists the hidden entries that belong to it in this file, one path on each line. A node thus hands out the
 * same files as the command that has made its bin/.
 */
export const INCLUDED_FILE = 'bin/hp-included'

/** True for a hidden name directly in bin/ that a project may include. The usual names of secrets are never published. */
export function isIncludable(path: string): boolean {
  return /^bin\/\.[^/\\\p{Cc}]+$/u.test(path) && path !== 'bin/..' && findOmission(path, [path]) === null
}

/** Returns the hidden entries that the program with this bin/ includes. */
export async function readIncluded(bin: string): Promise<string[]> {
  const file = join(bin, basename(INCLUDED_FILE))
  if (!(await isFile(file))) return []
  const text = await withOpen(open(file, 'r'), (opened) => readRange(opened, 0, INCLUDED_BYTES_MAX))
  return text.toString().split('\n').filter(isIncludable)
}

/**
 * Classifies the last component of a path in bin/ or state/. Directly in bin/, every hidden name counts as a secret,
 * unless it is `included`.
 */
export function findOmission(path: string, included: readonly string[] = []): Omission | null {
  const name = path.slice(path.lastIndexOf('/') + 1)
  if (LITTER.test(name) || (path.startsWith('bin/') && BOOKKEEPING.some((form) => form.test(path)))) return 'litter'
  const isHidden = name.startsWith('.') && path === `bin/${name}` && !included.includes(path)
  return SECRET.test(name) || isHidden ? 'secret' : null
}

/** True if the path, or a folder above it, is excluded. */
export function isLeftOut(path: string, included: readonly string[] = []): boolean {
  const names = path.split('/')
  return names.some((_, index) => index > 0 && findOmission(names.slice(0, index + 1).join('/'), included) !== null)
}

export const hasSecretName = (path: string): boolean => path.split('/').some((name) => SECRET.test(name))

/** `pip install --target` makes a folder bin/ beside the packages, whose scripts name this machine's Python. */
export const isPipScriptFolder = (name: string, siblings: readonly string[]): boolean =>
  name === 'bin' && siblings.some((other) => other.endsWith('.dist-info'))

export async function isPipScript(file: string): Promise<boolean> {
  return PIP_SCRIPT.test((await withOpen(open(file, 'r'), (opened) => readRange(opened, 0, 256))).toString())
}
