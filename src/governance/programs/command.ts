/**
 * Resolves the executable that starts a program which came from another machine, by a join or a deploy. Its manifest
 * may name an interpreter such as `python3`, or an absolute path that does not exist here.
 */

import { basename, isAbsolute } from 'node:path'
import { findInPath } from '../../base/util/executable.ts'
import { isFile, isReachable } from '../../base/util/files.ts'
import { findInstalledCommand, isShim } from '../../base/util/interpreters.ts'
import { CONTRACT_PATH } from '../../contract/process/command.ts'
import type { ProgramCommand } from './manifest.ts'
import { findMissingPython } from './python.ts'

/** Falls back to a lookup on PATH, with a warning, if the contract's program is missing on this machine. */
async function chooseCommand({ binary }: ProgramCommand): Promise<{ command: string; warnings: string[] }> {
  if (!isAbsolute(binary) || (await isReachable(binary))) return { command: binary, warnings: [] }
  const command = basename(binary)
  const warning = `the contract's program ${binary} is not on this machine: ${command} is looked up on PATH instead`
  return { command, warnings: [warning] }
}

/**
 * Chooses `binary` for the hp.cfg of a node that joins. A bare name stays bare, so that it follows this machine's PATH
 * when the interpreter is updated. Only if PATH offers nothing that can start a contract is the system's path written.
 */
export async function chooseJoinedCommand(program: ProgramCommand): Promise<{ command: string; warnings: string[] }> {
  const { command, warnings } = await chooseCommand(program)
  const missing = findMissingPython(program)
  if (missing !== null) return { command, warnings: [`the contract cannot run here, because ${missing}: install it`] }
  if (command.includes('/')) return { command, warnings }
  const onPath = findInstalledCommand(command)
  const found = await findDeployedBinary({ ...program, binary: command }, '')
  if (found === command) warnings.push(`the contract needs ${command}, which is not on PATH: install it`)
  return { command: found === onPath ? command : found, warnings }
}

/** True if `original` is installed outside the node's directory, and is the command `name`, as python3.12 is python3. */
async function isInstalledAs(name: string, original: string): Promise<boolean> {
  const own = basename(original)
  const isNamed = own.startsWith(name) && /^[\d.]*$/.test(own.slice(name.length))
  return isNamed && isAbsolute(original) && (await isFile(original))
}

/**
 * Finds the executable for a deployed program. A deploy must not change the interpreter, so a bare name means the
 * original program's interpreter if the names match. Otherwise it is looked up as it would be for hp.cfg.
 *
 * @param original the binary of the original program, as `commandOf` gives it
 */
export async function findDeployedBinary(program: ProgramCommand, original: string): Promise<string> {
  const { command } = await chooseCommand(program)
  if (command.includes('/')) return command
  if (await isInstalledAs(command, original)) return original
  const onPath = findInPath(command)
  // The system's comes before a version manager's in every release, so that an upgrade changes no interpreter.
  const ofSystem = onPath === null || isShim(onPath) ? findInPath(command, CONTRACT_PATH) : null
  return ofSystem ?? findInstalledCommand(command) ?? command
}
