/**
 * Finds out whether a program runs on another Node.js than this process. It does if its command names a whole path, and
 * if a script begins with `#!/usr/bin/env node`, because the system's folders come first on a contract's PATH.
 */

import { realpath } from 'node:fs/promises'
import { basename } from 'node:path'
import { ADAPTER_FILE, parseArguments } from '../../adapters/options.js'
import { resolveBinary } from '../../contract/binary.js'
import { CONTRACT_PATH } from '../../contract/process/command.js'
import { findPrograms } from '../../contract/sandbox/programs.js'

/** Lists the executables that start a command in the contract directory `dir`. */
function findExecutables([binary = '', ...args]: readonly string[], dir: string): string[] {
  try {
    return findPrograms(resolveBinary(dir, binary, CONTRACT_PATH), dir, CONTRACT_PATH, args)
  } catch {
    // The program's start reports what is missing.
    return []
  }
}

/** Returns the path of that Node.js, or null. It does not see what a shell script starts. */
export async function findOtherNodejs(
  { binary, args }: { binary: string; args: readonly string[] },
  dir: string
): Promise<string | null> {
  const adapted = (args[0] === ADAPTER_FILE ? parseArguments(args.slice(1))?.words : undefined) ?? []
  // An adapter starts `node` with its own Node.js.
  const commands = [[binary, ...args], ...(adapted[0] === 'node' ? [] : [adapted])]
  for (const path of commands.flatMap((command) => findExecutables(command, dir))) {
    if (!/^node(js)?$/.test(basename(path))) continue
    if ((await realpath(path).catch(() => path)) !== process.execPath) return path
  }
  return null
}
