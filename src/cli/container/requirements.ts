/**
 * What an image must offer before it founds a network. A node starts without its interpreter, but then fails its
 * users. Existing volumes are not checked, because their votes may be needed.
 */

import { basename } from 'node:path'
import { findInPath } from '../../base/util/executable.js'
import { exists } from '../../base/util/files.js'
import { loadConfig } from '../../config/index.js'
import { CONTRACT_PATH } from '../../contract/process/command.js'
import { findMissingProgram } from '../../contract/sandbox/programs.js'
import { CliError } from '../errors.js'

const PACKAGES_ADVICE =
  'name its Debian package in PACKAGES (in .env for Compose, otherwise with --build-arg), and build the image again'

export async function requireInterpreter(dir: string): Promise<void> {
  const { binary, args } = (await loadConfig(dir, { checkFiles: false })).contract
  const found = (await exists(binary)) ? binary : findInPath(basename(binary))
  const missing = found === null ? basename(binary) : findMissingProgram([found, ...args], dir, CONTRACT_PATH)
  if (missing !== null)
    throw new CliError(`no network was founded, because the image lacks ${missing}: ${PACKAGES_ADVICE}`)
}
