/**
 * Works out the command and the files of an unmodified program that is named on the command line without a project, as
 * in `--contract app.py --adapter http`.
 */
import { extname, resolve } from 'node:path'
import { findInPath, isExecutable } from '../../../base/util/executable.ts'
import { isFile } from '../../../base/util/files.ts'
import { isInSystem } from '../../../contract/sandbox/system-paths.ts'
import type { ProgramCommand } from '../../../governance/programs/manifest.ts'
import { CliError } from '../../errors.ts'
import { checkProgram, findInstalledPath, OwnFiles, splitOption } from '../../operator/own-program.ts'
import { splitWords } from './choice.ts'

/** The interpreter for each file extension. A WASI module needs none, because the adapter runs it. */
export const RUNNERS: Record<string, string[]> = {
  '.jar': ['java', '-jar'],
  '.wasm': [],
  '.py': ['python3'],
  '.js': ['node'],
  '.mjs': ['node'],
  '.cjs': ['node'],
  '.sh': ['sh']
}

/** The program may be installed, or be the user's own file. An argument that names a file here brings that file along. */
export async function findLoneProgram(
  named: string,
  binargs = ''
): Promise<{ command: ProgramCommand; files: string[] }> {
  const files = new OwnFiles()
  const words = await findStart(named, files)
  for (const word of splitWords(binargs)) {
    const [option, value] = splitOption(word)
    const isOwn = !/^(\.\/)?state\//.test(value) && !isInSystem(resolve(value)) && (await isFile(value))
    words.push(isOwn ? option + files.take(value) : word)
  }
  const [binary = '', ...args] = words
  return { command: { binary, args }, files: files.paths }
}

async function findStart(named: string, files: OwnFiles): Promise<string[]> {
  const path = resolve(named)
  if (!(await isFile(path))) {
    if (!named.includes('/') && findInPath(named) !== null) return [named]
    if (!/[\s/]/.test(named))
      throw new CliError(`${named} is not installed, and is not a file here: install it, or give its path`)
    throw new CliError(
      `${named} is neither a file nor an installed program: name the program alone, and the rest with --binargs`
    )
  }
  const runner = RUNNERS[extname(path)]
  if (runner !== undefined && (/\.(jar|wasm)$/.test(path) || !isExecutable(path))) return [...runner, files.take(path)]
  await checkProgram(named, path)
  return [(await findInstalledPath(named)) ?? files.take(path)]
}
