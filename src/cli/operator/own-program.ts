/**
 * Interprets `--binary` and `--binargs`, mainly for `hp-p2p new`. A node starts its contract in its own directory, so
 * each word must be classified: the user's own files are copied into bin/ and renamed in the command, while installed
 * programs stay where they are.
 *
 * For example, `--binary python3 --binargs app.py` copies app.py, and becomes `python3 bin/app.py`.
 */
import { constants, existsSync } from 'node:fs'
import { access, readFile, realpath } from 'node:fs/promises'
import { basename, delimiter, dirname, isAbsolute, join, resolve } from 'node:path'
import { adviseOnNotExecutable, findInPath } from '../../base/util/executable.ts'
import { isFile, isReachable, statOrNull } from '../../base/util/files.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { isInSystem } from '../../contract/sandbox/system-paths.ts'
import { checkShebang } from '../../contract/shebang.ts'
import { CliError } from '../errors.ts'

/** Matches a path in the new node directory, where the operator will put the program later. */
const LATER = /^(\.\/)?(bin|state)\/./

const INTERPRETER =
  /^(python|pypy|node|nodejs|deno|bun|ruby|perl|php|java|lua|luajit|[bd]?a?sh|zsh|Rscript|dotnet)[\d.]*$/
const SCRIPT = /\.(py|[cm]?[jt]s|sh|rb|pl|php|lua|jar|R|dll)['"]?$/
const PYTHON_IMPORT = /^[ \t]*(?:from|import)[ \t]+(\w+)/gm
const NODE_IMPORT = /\b(?:from|import|require)[ (]{0,3}['"](\.\.?\/[^'"\n\0]{1,200})['"]/g

const isInterpreter = (path: string): boolean => INTERPRETER.test(basename(path))

/** Throws CliError unless the file that an option names can be started as a contract. */
export async function checkProgram(option: string, path: string): Promise<void> {
  await access(path, constants.X_OK).catch(() => {
    const project = [dirname(path), dirname(dirname(path))].find((dir) => existsSync(join(dir, 'contract.json')))
    if (project !== undefined)
      throw new CliError(`${option} is part of a project: name the project's folder, ${shellWord(project)}`)
    throw new CliError(`${option} is not executable: ${adviseOnNotExecutable(path)}`)
  })
  const fault = checkShebang(path)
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
  if (args.length > 0 && ((await isReachable(resolve(program))) || findInPath(program) !== null)) {
    const right = `--binary ${shellWord(program)} --binargs ${shellWord(args.join(' '))}`
    return new CliError(`--binary takes the program alone: ${right}`)
  }
  const later = `for one that comes later name its place in the new directory, such as bin/${basename(written)}`
  return new CliError(`--binary: there is no program ${resolve(written)}: correct the path; ${later}`)
}

/**
 * Returns the absolute path of a program that must stay where it is, or null for one that is copied. A relative path
 * names the user's own program, unless it leads to an installed interpreter, as venv/bin/python does.
 */
export async function findInstalledPath(written: string): Promise<string | null> {
  const path = resolve(written)
  if (!(await isInstalled(path))) return null
  if (isAbsolute(written)) return written
  const real = await realpath(path)
  if (![path, real].some(isInterpreter)) return null
  // Python finds a virtual environment by the path of the link.
  return (await isReachable(join(path, '../../pyvenv.cfg'))) ? path : real
}

/** Splits an argument such as `--config=app.json` into its option and its value. Any other is all value. */
export function splitOption(word: string): [option: string, value: string] {
  const option = /^-[\w.-]+=/.exec(word)?.[0] ?? ''
  return [option, word.slice(option.length)]
}

/** Gives each of the user's files its place in bin/. */
export class OwnFiles {
  readonly #byPlace = new Map<string, string>()

  get paths(): string[] {
    return [...this.#byPlace.values()]
  }

  take(word: string): string {
    const place = `bin/${basename(word)}`
    const path = resolve(word)
    if ((this.#byPlace.get(place) ?? path) !== path) throw new CliError(`two files would become ${place}: rename one`)
    this.#byPlace.set(place, path)
    return place
  }
}

/** The contract that `new` was given, in the terms of hp.cfg. */
export interface NamedContract {
  binary: string | undefined
  binargs: string | string[] | undefined
  /** The user's own files, which must be copied into bin/ of the new directory. The program or script comes first. */
  files: string[]
}

const AS_PROJECT = 'put it into the bin/ of a project, such as `hp-p2p init` makes, and name that project with --binary'

/** The node starts the interpreter in another folder, where a name that is not copied means nothing. */
async function refuseLostScript(args: string[]): Promise<void> {
  const at = args.findIndex((word) => !word.startsWith('-'))
  const option = args[at - 1] ?? ''
  const word = args[at]
  if (word === undefined || isAbsolute(word) || LATER.test(word) || /^(-[cepr]|--eval|--print)$/.test(option)) return
  const top = word.split('.')[0] as string
  if (option === '-m' && ((await isReachable(resolve(top))) || (await isReachable(resolve(`${top}.py`)))))
    throw new CliError(`--binargs names the module ${word} of this folder, which the node would not get: ${AS_PROJECT}`)
  if (option === '-m') return
  if ((await statOrNull(resolve(word)))?.isDirectory())
    throw new CliError(`--binargs names the folder ${word}, which the node would not get: ${AS_PROJECT}`)
  const later = `for one that comes later name its place in the new directory, such as bin/${basename(word)}`
  if (SCRIPT.test(word))
    throw new CliError(`--binargs: there is no script ${resolve(word)}: correct the path; ${later}`)
}

/** Every argument that names a file here brings that file along. */
async function takeArguments(binary: string, binargs: string | undefined, files: OwnFiles): Promise<NamedContract> {
  const text = binargs?.trim() ?? ''
  const words = (await isFile(text)) ? [text] : text.split(/\s+/).filter(Boolean)
  const args: string[] = []
  for (const word of words) {
    const [option, value] = splitOption(word)
    // Beside a program, a path in the state means the node's state.
    const isState = files.paths.length > 0 && /^(\.\/)?state\//.test(value)
    const isOwn = !isState && (await isFile(value)) && !(isAbsolute(value) && (await isInstalled(value)))
    args.push(isOwn ? option + files.take(value) : word)
  }
  if (isInterpreter(binary)) await refuseLostScript(args)
  return { binary, binargs: files.paths.length === 0 ? binargs : args, files: files.paths }
}

/**
 * Resolves `--binary` and `--binargs`. They name the user's own program, an installed program, or a path that the user
 * fills later. Throws CliError for anything else.
 */
export async function findContract(binary: string | undefined, binargs: string | undefined): Promise<NamedContract> {
  if (binary === undefined) return { binary, binargs, files: [] }
  const files = new OwnFiles()
  const path = resolve(binary)
  const found = await statOrNull(path)
  if (found?.isFile() !== true) {
    if (!binary.includes('/') && findInPath(binary) !== null) return takeArguments(binary, binargs, files)
    if (found?.isDirectory()) throw new CliError(`--binary ${binary} is a folder: name the program in it`)
    if (LATER.test(binary)) return takeArguments(binary, binargs, files)
    throw await missingError(binary)
  }
  await checkProgram(`--binary ${binary}`, path)
  return takeArguments((await findInstalledPath(binary)) ?? files.take(binary), binargs, files)
}

/** Finds the modules beside a script that it imports by name, and that are not copied with it. */
export async function findImportsBehind(files: string[]): Promise<string[]> {
  const behind = new Set<string>()
  for (const file of files.filter((each) => /\.(py|[cm]?[jt]s)$/.test(each))) {
    const text = await readFile(file, 'utf8')
    const isPython = file.endsWith('.py')
    for (const [, name = ''] of text.matchAll(isPython ? PYTHON_IMPORT : NODE_IMPORT)) {
      for (const ending of isPython ? ['.py', '/__init__.py'] : ['', '.js']) {
        const path = join(dirname(file), name + ending)
        if (!files.includes(path) && (await isReachable(path))) behind.add(name + ending)
      }
    }
  }
  return [...behind].sort()
}
