/**
 * Finds the Node.js or Python that a bare name means on the node's PATH, wherever it is installed.
 *
 * The PATH often has only a version manager's shim, which needs the manager's files and the user's home. A sandbox has
 * neither, so the shim is asked for the real interpreter. It runs outside the sandbox for that, and a manager reads its
 * settings from the working directory. So a node asks in `/`, where no contract can have left any.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, realpathSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, dirname, isAbsolute, join } from 'node:path'
import { findAllInPath, findInPath, isExecutable } from './executable.ts'
import { isWithin } from './is-within.ts'
import { orElse } from './thrown.ts'

export interface Interpreter {
  path: string
  /** Such as 3.15.1. */
  version: string
}

export const isPython = (path: string): boolean => /^python(3(\.\d+)?)?$/.test(basename(path))

/** With these arguments, an interpreter prints its version and its path, and loads nothing of the user's. */
function questionFor(path: string): string[] | null {
  if (basename(path) === 'node') return ['-p', 'process.versions.node + " " + process.execPath']
  if (isPython(path)) return ['-ISc', 'import sys; print("%d.%d.%d" % sys.version_info[:3], sys.executable)']
  return null
}

/** Returns 3.15 for the bare name `python3.15`, and null for a command that names no version of Python. */
export const pythonVersionIn = (command: string): string | null => /^python(3\.\d+)$/.exec(command)?.[1] ?? null

/** Returns 3.15 for Python 3.15.1. */
export const minorVersionOf = ({ version }: Interpreter): string => version.split('.', 2).join('.')

export const isShim = (path: string): boolean => basename(dirname(path)) === 'shims'

const ANSWER_MS = 20_000
/** A question blocks the node, so it is repeated only this often, for an operator who installs what was missing. */
const RETRY_MS = 30_000

const answers = new Map<string, { found: Interpreter | null; askedMs: number }>()

/**
 * Runs an interpreter or its shim, which must be one that the user has installed. An answer holds as long as its file
 * exists, so that a running node does not follow a change of the version manager's settings.
 */
export function askInterpreter(path: string, cwd = '/', variables: Record<string, string> = {}): Interpreter | null {
  const question = questionFor(path)
  if (question === null) return null
  const key = JSON.stringify([path, cwd, variables])
  const known = answers.get(key)
  if (known?.found && isExecutable(known.found.path)) return known.found
  if (known?.found === null && performance.now() - known.askedMs < RETRY_MS) return null
  const env = { ...process.env, NODE_OPTIONS: '', ...variables }
  const { stdout } = spawnSync(path, question, { cwd, env, encoding: 'utf8', timeout: ANSWER_MS })
  const [, version, real = ''] = /^(\d+\.\d+\.\d+) (.*)$/m.exec(stdout ?? '') ?? []
  const found = version !== undefined && isAbsolute(real) && isExecutable(real) ? { path: real, version } : null
  answers.set(key, { found, askedMs: performance.now() })
  return found
}

/**
 * A sandbox shows the lib/ beside an interpreter's bin/. For a link in a folder such as ~/tools/bin, that would be the
 * user's own. Only a virtual environment needs its link, by which Python finds it.
 */
function skipLinkInHome(path: string): string {
  const home = orElse(homedir, '')
  if (home === '' || !isWithin(path, home) || existsSync(join(path, '../../pyvenv.cfg'))) return path
  const real = orElse(() => realpathSync(path), path)
  return questionFor(real) === null ? path : real
}

function findVersionedPython(name: string, version: string): string | undefined {
  for (const path of findAllInPath(name)) {
    if (!isShim(path)) return path
    // pyenv has a shim for each installed version, which works only while that version is selected.
    const found = askInterpreter(path) ?? askInterpreter(path, '/', { PYENV_VERSION: version })
    if (found !== null) return found.path
  }
  const python3 = findInPath('python3')
  const found = python3 === null ? null : askInterpreter(python3)
  return found !== null && minorVersionOf(found) === version ? found.path : undefined
}

/**
 * Looks a bare name up on the PATH, and returns an executable that can start in a sandbox. A name such as `python3.15`
 * means any Python of that version. Any other shim that gives no answer is returned as it is.
 */
export function findInstalledCommand(name: string): string | null {
  const version = pythonVersionIn(name)
  const path = version === null ? findInPath(name) : (findVersionedPython(name, version) ?? null)
  if (path === null || questionFor(path) === null) return path
  return skipLinkInHome(isShim(path) ? (askInterpreter(path)?.path ?? path) : path)
}

export const describeMissingPython = (name: string): string =>
  `Python ${pythonVersionIn(name)} is not on the node's PATH, neither as ${name} nor as python3`
