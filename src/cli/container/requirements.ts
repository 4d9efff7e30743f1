/**
 * What an image must offer before it founds a network. A node starts without its interpreter, but then fails its
 * users. Existing volumes are not checked, because their votes may be needed.
 */

import { basename } from 'node:path'
import { exists } from '../../base/util/files.ts'
import { findInstalledCommand, pythonVersionIn } from '../../base/util/interpreters.ts'
import { loadConfig } from '../../config/index.ts'
import { findAskedPython, findNodePython } from '../../contract/adapted-python.ts'
import { CONTRACT_PATH } from '../../contract/process/command.ts'
import { findMissingProgram } from '../../contract/sandbox/programs.ts'
import { CliError } from '../errors.ts'

const PACKAGES_ADVICE =
  'name its Debian package in PACKAGES (in .env for Compose, otherwise with --build-arg), and build the image again'
const PYTHON_ADVICE =
  'name an image of that version in PYTHON (in .env for Compose, otherwise with --build-arg), and build the image again'

function lacks(name: string): CliError {
  const advice = pythonVersionIn(name) === null ? PACKAGES_ADVICE : PYTHON_ADVICE
  return new CliError(`no network was founded, because the image lacks ${name}: ${advice}`)
}

export async function requireInterpreter(dir: string): Promise<void> {
  const { binary, args } = (await loadConfig(dir, { checkFiles: false })).contract
  const python = findAskedPython(args)
  if (python !== null && findNodePython(python) === null) throw lacks(python)
  const found = (await exists(binary)) ? binary : findInstalledCommand(basename(binary))
  const missing = found === null ? basename(binary) : findMissingProgram([found, ...args], dir, CONTRACT_PATH)
  if (missing !== null) throw lacks(missing)
}
