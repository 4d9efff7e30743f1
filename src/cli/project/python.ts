/**
 * Decides which Python a project's `python3` means, and writes that version into the program's command, as `python3.15`.
 * Each node finds that name on its own PATH, or says that it lacks it. So a program runs on the version with which its
 * author has tested it, also on the nodes of other releases.
 */

import { readFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { adaptedOf } from '../../adapters/index.ts'
import { findInPath } from '../../base/util/executable.ts'
import { ifThere } from '../../base/util/files.ts'
import {
  askInterpreter,
  type Interpreter,
  isPython,
  minorVersionOf,
  pythonVersionIn
} from '../../base/util/interpreters.ts'
import { findNodePython } from '../../contract/adapted-python.ts'
import type { ProgramCommand } from '../../governance/programs/manifest.ts'
import {
  askInstalledPython,
  describePython,
  findMissingPython,
  findPythonOf
} from '../../governance/programs/python.ts'
import { CliError } from '../errors.ts'

/** pyenv and uv read this file too. */
export const VERSION_FILE = '.python-version'
/** The oldest version that the contract library runs on. */
export const LIBRARY_PYTHON = '3.15'

/** Returns the Python that `python3` starts for the user in this folder. */
function findUsersPython(folder: string): Interpreter | null {
  const path = findInPath('python3')
  return path === null ? null : askInterpreter(path, folder)
}

const isTooOld = (python: Interpreter): boolean =>
  minorVersionOf(python).localeCompare(LIBRARY_PYTHON, 'en', { numeric: true }) < 0

/** Returns the version for a new project: that of the user's `python3`, unless the library needs a later one. */
export function chooseNewVersion(): string {
  const own = findUsersPython('.')
  return own === null || isTooOld(own) ? LIBRARY_PYTHON : minorVersionOf(own)
}

/** The file may also name a virtual environment, whose version only its manager knows. */
async function readVersion(project: string): Promise<string | undefined> {
  const text = await ifThere(readFile(join(project, VERSION_FILE), 'utf8'))
  const first = text?.split('\n').find((line) => !/^\s*(#|$)/.test(line))
  return /^(?:cpython[@-])?(3\.\d+)(\.\d+)?$/.exec(first?.trim() ?? '')?.[1]
}

/** Only the original program's own command may have become a path, as when a node has joined. */
function findNameInForce(inForce: ProgramCommand): string | undefined {
  const name = adaptedOf(inForce)?.words[0] ?? basename(inForce.binary)
  return name === 'python3' || pythonVersionIn(name) !== null ? name : undefined
}

/**
 * Takes the version from the project's file, else from the program in force, and else from the user's `python3`. So a
 * deploy changes the interpreter only if the project says so, and all operators get the same hash.
 *
 * @param project null for a program that is named on the command line
 */
export async function pinPython(
  command: ProgramCommand,
  project: string | null,
  inForce: ProgramCommand | undefined
): Promise<ProgramCommand> {
  if (command.binary !== 'python3') return command
  const written = project === null ? undefined : await readVersion(project)
  if (written !== undefined) return { ...command, binary: `python${written}` }
  const kept = inForce && findNameInForce(inForce)
  if (kept !== undefined) return { ...command, binary: kept }
  const own = findUsersPython(project ?? '.')
  if (own === null)
    throw new CliError(
      `python3 is not on the PATH, or does not start: install it, or name the version in ${VERSION_FILE}`
    )
  return { ...command, binary: `python${minorVersionOf(own)}` }
}

/**
 * Names the Python of a finished program, and warns if the user's tests would run on another version.
 *
 * @param folder holds the program's bin/
 */
export function describeChosenPython(program: ProgramCommand, folder: string, isDeploy: boolean): string[] {
  const missing = findMissingPython(program)
  if (missing !== null) return [`warning: the program cannot run on this machine, because ${missing}`]
  // The node takes this name for the interpreter of its original program, which only it knows.
  if (program.binary === 'python3' && isDeploy)
    return [`the program keeps the Python that \`hp-p2p doctor\` names; ${VERSION_FILE} in a project chooses another`]
  const isBare = isPython(program.binary) && !program.binary.includes('/')
  const path = isBare ? findNodePython(program.binary) : findPythonOf(program, folder)
  if (path === null) return []
  const runs = `the program runs on ${describePython(path)}`
  const [chosen, own] = [askInstalledPython(path), findUsersPython(folder)]
  if (chosen === null || own === null || minorVersionOf(chosen) === minorVersionOf(own)) return [runs]
  const remedy =
    isTooOld(own) && adaptedOf(program) === null
      ? `run your tests with python${minorVersionOf(chosen)}`
      : `for that one, have "binary": "python3" in contract.json, and ${minorVersionOf(own)} in ${VERSION_FILE}`
  return [`${runs}, but your python3 is ${own.version}: ${remedy}`]
}
