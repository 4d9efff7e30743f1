import { constants } from 'node:fs'
import { access, realpath } from 'node:fs/promises'
import { basename, delimiter, dirname, isAbsolute, join, resolve } from 'node:path'
import { adviseOnNotExecutable } from '../../base/executable.js'
import { isReachable, statOrNull } from '../../base/files.js'
import { shellWord } from '../../base/shell-word.js'
import { findInPath } from '../../config/index.js'
import { isInSystem } from '../../contract/sandbox/system-paths.js'
import { findShebangFault } from '../../contract/shebang.js'
import { CliError } from '../errors.js'

/** Matches a path in the new contract directory, where the operator will put the program later. */
const LATER = /^(\.\/)?(bin|state)\/./

/** Throws CliError unless the file that an option names can be started as a contract. */
export async function checkProgram(option: string, path: string): Promise<void> {
  await access(path, constants.X_OK).catch(() => {
    throw new CliError(`${option} is not executable: ${adviseOnNotExecutable(path)}`)
  })
  const fault = findShebangFault(path)
  if (fault !== null) throw new CliError(`${option} cannot be started: ${fault}`)
}

/** True if the program belongs to the system, or finds its libraries by its own path. A copy might not start. */
export async function isInstalled(path: string): Promise<boolean> {
  const real = await realpath(path)
  const folders = (process.env.PATH ?? '').split(delimiter)
  if (isInSystem(path) || isInSystem(real) || folders.includes(dirname(path))) return true
  return basename(dirname(real)) === 'bin' && (await isReachable(join(dirname(real), '..', 'lib')))
}

async function missingError(written: string): Promise<CliError> {
  const [program = '', ...args] = written.split(' ')
  if (args.length > 0 && ((await isReachable(resolve(program))) || (await findInPath(program)) !== null)) {
    const right = `--binary ${shellWord(program)} --binargs ${shellWord(args.join(' '))}`
    return new CliError(`--binary takes the program alone: ${right}`)
  }
  const later = `for one that comes later name its place in the new directory, such as bin/${basename(written)}`
  return new CliError(`--binary: there is no program ${resolve(written)}: correct the path; ${later}`)
}

/** The contract that `new` was given, in the terms of hp.cfg. */
export interface NamedContract {
  binary: string | undefined
  binargs: string | undefined
  /** The user's own file that must be copied into bin/ of the new directory, or null. */
  program: string | null
}

/** Finds an interpreter's script, which is the first argument that names a file. */
async function findScript(binary: string, binargs: string): Promise<NamedContract> {
  const words = binargs.split(/\s+/)
  for (const [index, word] of words.entries()) {
    const path = resolve(word)
    if (word === '' || !(await statOrNull(path))?.isFile()) continue
    if (isAbsolute(word) && (await isInstalled(path))) break
    return { binary, binargs: words.with(index, `bin/${basename(path)}`).join(' '), program: path }
  }
  return { binary, binargs, program: null }
}

/**
 * Resolves `--binary` and `--binargs`. They name the user's own program, an installed program, or a path that the user
 * fills later. Throws CliError for anything else.
 */
export async function findContract(binary: string | undefined, binargs: string | undefined): Promise<NamedContract> {
  const named = { binary, binargs, program: null }
  if (binary === undefined) return named
  const path = resolve(binary)
  const found = await statOrNull(path)
  if (found?.isFile() !== true) {
    if (!binary.includes('/') && (await findInPath(binary)) !== null) return findScript(binary, binargs ?? '')
    if (found?.isDirectory()) throw new CliError(`--binary ${binary} is a folder: name the program in it`)
    if (LATER.test(binary)) return named
    throw await missingError(binary)
  }
  await checkProgram(`--binary ${binary}`, path)
  if (isAbsolute(binary) && (await isInstalled(path))) return findScript(binary, binargs ?? '')
  return { binary: `bin/${basename(path)}`, binargs, program: path }
}
