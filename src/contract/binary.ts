/** Locates the contract's executable before it is started, and explains why a version manager's shim fails there. */

import { statSync } from 'node:fs'
import { basename, isAbsolute, resolve } from 'node:path'
import { adviseOnNotExecutable, findInPath, isExecutable } from '../base/util/executable.ts'
import { describeMissingPython, isShim, pythonVersionIn } from '../base/util/interpreters.ts'
import { orElse } from '../base/util/thrown.ts'
import { ContractError } from './errors.ts'

/**
 * The absolute path of the contract's executable. A relative path is taken from the node directory; a bare name
 * that is not there is looked up on `searchPath`. Throws ContractError 'binary-missing' or 'binary-not-executable'.
 */
export function resolveBinary(dir: string, binary: string, searchPath: string): string {
  if (binary === '' || binary.includes('\0')) {
    throw new ContractError('binary-missing', 'no contract binary is named: set "binary" in hp.cfg')
  }
  const own = isAbsolute(binary) ? binary : resolve(dir, binary)
  const isFile = orElse(() => statSync(own).isFile(), false)
  const found = isFile ? own : binary.includes('/') ? null : findInPath(binary, searchPath)
  if (found === null && pythonVersionIn(basename(binary)) !== null) {
    const remedy = "install it, or name another version in the project's .python-version"
    throw new ContractError('binary-missing', `${describeMissingPython(basename(binary))}: ${remedy}`)
  }
  if (found === null) {
    throw new ContractError(
      'binary-missing',
      `the contract binary ${own} does not exist or is not a file: install it, or correct "binary" in hp.cfg; a deployed program has it in its contract.json`
    )
  }
  if (!isExecutable(found)) {
    throw new ContractError(
      'binary-not-executable',
      `the contract binary ${found} is not executable: ${adviseOnNotExecutable(found)}`
    )
  }
  return found
}

/** A shell exits with these codes when it cannot execute or find a command. */
const NOT_STARTED: (number | null)[] = [126, 127]

/** The shims of pyenv, rbenv and asdf need their manager's files and the user's home, which a contract lacks. */
export function checkShim(binary: string, exitCode: number | null): string | null {
  if (!NOT_STARTED.includes(exitCode) || !isShim(binary)) return null
  const name = basename(binary)
  return `${name} is a shim of a version manager such as pyenv: set "binary" to the real program, such as /usr/bin/${name}`
}
