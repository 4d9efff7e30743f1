import { basename, delimiter, isAbsolute, join } from 'node:path'
import { isFile, isReachable } from '../../base/files.js'
import { findInPath } from '../../config/index.js'
import { CONTRACT_PATH } from '../../contract/process/command.js'
import type { ProgramCommand } from './manifest.js'

/** Falls back to a lookup on PATH, with a warning, if the contract's program is missing on this machine. */
export async function chooseCommand({ binary }: ProgramCommand): Promise<{ command: string; warnings: string[] }> {
  if (!isAbsolute(binary) || (await isReachable(binary))) return { command: binary, warnings: [] }
  const command = basename(binary)
  const warning = `the contract's program ${binary} is not on this machine: ${command} is looked up on PATH instead`
  return { command, warnings: [warning] }
}

/** Finds what starts a deployed program. A name that the system lacks is looked up on the node's PATH, as in hp.cfg. */
export async function findDeployedBinary(program: ProgramCommand): Promise<string> {
  const { command } = await chooseCommand(program)
  if (command.includes('/')) return command
  for (const folder of CONTRACT_PATH.split(delimiter)) if (await isFile(join(folder, command))) return command
  return (await findInPath(command)) ?? command
}
