/**
 * What an image must offer before it founds a network. A node starts without its interpreter, but then fails its
 * users. Existing volumes are not checked, because their votes may be needed.
 */

import { basename } from 'node:path'
import { findInPath } from '../../base/util/executable.ts'
import { exists } from '../../base/util/files.ts'
import { loadConfig } from '../../config/index.ts'
import { CONTRACT_PATH } from '../../contract/process/command.ts'
import { findMissingProgram } from '../../contract/sandbox/programs.ts'
import { CliError } from '../errors.ts'

const PACKAGES_ADVICE =
  'name its Debian package in PACKAGES (in .env for Compose, otherwise with --build-arg), and build the image again'

export async function requireInterpreter(dir: string): Promise<void> {
  const { binary, args } = (await loadConfig(dir, { checkFiles: false })).contract
  const found = (await exists(binary)) ? binary : findInPath(basename(binary))
  const missing = found === null ? basename(binary) : findMissingProgram([found, ...args], dir, CONTRACT_PATH)
  if (missing !== null)
    throw new CliError(`no network was founded, because the image lacks ${missing}: ${PACKAGES_ADVICE}`)
}
