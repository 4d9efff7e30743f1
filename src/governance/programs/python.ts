/** Says which Python a program runs on, and whether this machine lacks it. */

import { basename } from 'node:path'
import {
  askInterpreter,
  describeMissingPython,
  type Interpreter,
  isPython,
  pythonVersionIn
} from '../../base/util/interpreters.ts'
import { findAskedPython, findNodePython } from '../../contract/adapted-python.ts'
import { realPathOrNull } from '../../contract/sandbox/host-files.ts'
import { STEPS_BACK } from '../../contract/sandbox/programs.ts'
import { isInSystem } from '../../contract/sandbox/system-paths.ts'
import { type Command, listExecutables } from './other-nodejs.ts'

/** Says that the version of Python which a program names is not installed, or returns null. This finding is certain. */
export function findMissingPython({ binary, args }: Command): string | null {
  const name = pythonVersionIn(binary) === null ? findAskedPython(args) : binary
  return name !== null && findNodePython(name) === null ? describeMissingPython(name) : null
}

/** Returns the path of the Python that starts a program in `dir`, or null. It does not see what a shell script starts. */
export function findPythonOf(program: Command, dir: string): string | null {
  return listExecutables(program, dir).find(isPython) ?? null
}

/** A program may name any file, and the question runs outside the sandbox. So only an installed Python is asked. */
export function askInstalledPython(path: string): Interpreter | null {
  const isOfSystem = isInSystem(path) && !STEPS_BACK.test(path) && isInSystem(realPathOrNull(path) ?? '')
  return isOfSystem || path === findNodePython(basename(path)) ? askInterpreter(path) : null
}

export function describePython(path: string): string {
  const found = askInstalledPython(path)
  return found === null ? path : `Python ${found.version} (${path})`
}
