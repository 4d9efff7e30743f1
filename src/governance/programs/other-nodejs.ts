/**
 * Finds out whether a program runs on another Node.js than this process. It does if its command names a whole path, and
 * if a script begins with `#!/usr/bin/env node`, because the system's folders come first on a contract's PATH.
 * Also finds an executable that a program needs and this machine lacks.
 */

import { existsSync } from 'node:fs'
import { realpath } from 'node:fs/promises'
import { basename, isAbsolute, join } from 'node:path'
import { adaptedOf } from '../../adapters/index.ts'
import { findInstalledCommand } from '../../base/util/interpreters.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { messageOf, orElse } from '../../base/util/thrown.ts'
import { findAskedPython, findNodePython } from '../../contract/adapted-python.ts'
import { resolveBinary } from '../../contract/binary.ts'
import { CONTRACT_PATH } from '../../contract/process/command.ts'
import { realPathOrNull } from '../../contract/sandbox/host-files.ts'
import { findMissingProgram, findPrograms } from '../../contract/sandbox/programs.ts'
import { isInSystem } from '../../contract/sandbox/system-paths.ts'

/** Lists the executables that start a command in the node directory `dir`. */
function findExecutables([binary = '', ...args]: readonly string[], dir: string): string[] {
  // The program's start reports what is missing.
  return orElse(() => findPrograms(resolveBinary(dir, binary, CONTRACT_PATH), dir, CONTRACT_PATH, args), [])
}

export interface Command {
  binary: string
  args: readonly string[]
}

function listCommands({ binary, args }: Command): (readonly string[])[] {
  const python = findAskedPython(args)
  const words = adaptedOf({ args })?.words ?? []
  const adapted = python === null ? words : words.with(0, findNodePython(python) ?? python)
  // An adapter starts `node` with its own Node.js.
  return [[binary, ...args], ...(adapted[0] === 'node' ? [] : [adapted])]
}

/** Lists the executables that start a program in the node directory `dir`, also behind an adapter. */
export function listExecutables(program: Command, dir: string): string[] {
  return listCommands(program).flatMap((command) => findExecutables(command, dir))
}

/**
 * The sandbox shows a program each executable that it names, and the libraries beside that. Returns one that is neither
 * the program's own nor installed, such as a user's script with a password in it.
 */
export function findPrivateExecutable(program: Command, dir: string): string | undefined {
  const realDir = realPathOrNull(dir) ?? dir
  return listExecutables(program, dir).find((path) => {
    const real = realPathOrNull(path)
    if (real === null || isWithin(real, realDir) || isInSystem(real) || real === process.execPath) return false
    const installed = findInstalledCommand(basename(path))
    return installed === null || realPathOrNull(installed) !== real
  })
}

/**
 * Says which executable of a program is not installed, or returns null. It does not see what a shell script starts.
 * A finding makes the node unready after any user's failed call, so it must be certain.
 */
export function findMissingExecutable(program: Command, dir: string): string | null {
  for (const [index, [binary, ...args]] of listCommands(program).entries()) {
    // An adapter has its own rules for a relative path, and runs a WebAssembly module itself.
    if (binary === undefined || (index > 0 && /^[^/]+\/|\.wasm$/.test(binary))) continue
    // An adapter of release 0.13 or earlier takes another program of that name, so only then is the lack certain.
    const name = index > 0 && isAbsolute(binary) && !existsSync(binary) ? basename(binary) : binary
    try {
      const path = resolveBinary(index === 0 ? dir : join(dir, 'bin'), name, CONTRACT_PATH)
      const missing = findMissingProgram([path, ...args], dir, CONTRACT_PATH)
      if (missing !== null) return `its interpreter ${JSON.stringify(missing)} is not installed`
    } catch (error) {
      return index === 0 ? messageOf(error) : `its command ${JSON.stringify(binary)} is not installed`
    }
  }
  return null
}

/** Returns the path of that Node.js, or null. It does not see what a shell script starts. */
export async function findOtherNodejs(program: Command, dir: string): Promise<string | null> {
  for (const path of listExecutables(program, dir)) {
    if (!/^node(js)?$/.test(basename(path))) continue
    if ((await realpath(path).catch(() => path)) !== process.execPath) return path
  }
  return null
}
