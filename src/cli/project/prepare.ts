/** Turns the file or folder that `deploy` names into a bin/ and a command. */
import { chmod, copyFile, mkdir, readdir, realpath, rmdir, stat } from 'node:fs/promises'
import { basename, isAbsolute, join, normalize, relative, resolve } from 'node:path'
import { exists, isFile } from '../../base/files.js'
import { isWithin } from '../../contract/sandbox/programs.js'
import { findShebangFault } from '../../contract/shebang.js'
import {
  CONTRACT_BYTES_MAX,
  CONTRACT_FILES_MAX,
  type ContractManifest,
  decodeManifest,
  describeFiles,
  encodeManifest
} from '../../node/program/manifest.js'
import { prepareContract } from '../devnet/contract.js'
import { CliError } from '../errors.js'

type Command = Pick<ContractManifest, 'binary' | 'args'>

export interface BundleOptions {
  binary?: string
  binargs?: string
}

export interface Bundle {
  /** The folder that becomes bin/. */
  bin: string
  manifest: ContractManifest
}

const isInBin = (word: string) => /^(\.\/)?bin\/./.test(word)
const toWords = (args: string | string[]) => (Array.isArray(args) ? args : args.split(/\s+/).filter(Boolean))

/** @param current the command in force, which stays as far as it fits the new files */
export async function createBundle(
  named: string,
  current: Command,
  options: BundleOptions,
  workDir: string,
  signal?: AbortSignal
): Promise<Bundle> {
  const path = resolve(named)
  const bin = join(workDir, 'bin')
  await mkdir(bin, { recursive: true })
  let command = current
  if (await isFile(path)) {
    await new Collector(await realpath(path), signal).copy(path, join(bin, basename(path)))
    command = await commandForFile(path, current)
  } else if (await isFile(join(path, 'contract.json'))) {
    const contract = await prepareContract(await realpath(path), join(workDir, 'build'), signal)
    if (contract.note !== null)
      throw new CliError(`${named} cannot be built here, and no substitute is deployed: ${contract.note}`)
    const built = join(workDir, 'built')
    await mkdir(join(built, 'bin'), { recursive: true })
    await contract.installProgram(built)
    await new Collector(await realpath(built), signal, await realpath(path)).copy(join(built, 'bin'), bin)
    command = { binary: contract.binary, args: toWords(contract.binargs) }
    if (
      [command.binary, ...command.args].some((word) => /^(\.\/)?state\//.test(word)) &&
      (await readdir(bin)).length === 0
    )
      throw new CliError(`${named} keeps its program in the state, which only the contract itself can change`)
  } else {
    const names = (await readdir(path)).filter((name) => !name.startsWith('.'))
    const source = names.join() === 'bin' ? join(path, 'bin') : path
    await new Collector(await realpath(path), signal).copy(source, bin)
  }
  command = await applyOptions(command, options, path, bin)
  await checkCommand(command, workDir)
  // Decoding applies the limits that peers will apply.
  return { bin, manifest: decodeManifest(encodeManifest({ ...command, files: await describeFiles(workDir) })) }
}

/** A file that cannot start by itself takes the place of the script that the current interpreter runs. */
async function commandForFile(path: string, current: Command): Promise<Command> {
  const name = `bin/${basename(path)}`
  if ([current.binary, ...current.args].map(normalize).includes(name)) return current
  const script = isInBin(current.binary) ? -1 : current.args.findIndex(isInBin)
  if (script < 0 || ((await stat(path)).mode & 0o111) !== 0) return { binary: name, args: [] }
  return { binary: current.binary, args: current.args.with(script, name) }
}

/** The options may name a deployed file by its path here, or by its path inside the folder. */
async function applyOptions(command: Command, options: BundleOptions, path: string, bin: string): Promise<Command> {
  const locate = async (word: string): Promise<string> => {
    for (const inner of [relative(path, resolve(word)) || basename(path), word]) {
      const place = join(bin, inner)
      if (!isAbsolute(inner) && isWithin(place, bin) && (await isFile(place))) return join('bin', inner)
    }
    return word
  }
  const binary = options.binary === undefined ? command.binary : await locate(options.binary)
  if (options.binargs !== undefined) return { binary, args: await Promise.all(toWords(options.binargs).map(locate)) }
  if (binary === command.binary) return command
  return { binary, args: !isInBin(binary) && (await isFile(path)) ? [`bin/${basename(path)}`] : [] }
}

async function checkCommand({ binary, args }: Command, root: string): Promise<void> {
  const remedy = 'name the command with --binary and --binargs'
  for (const word of [binary, ...args].filter(isInBin)) {
    if (!(await exists(join(root, word))))
      throw new CliError(`the command needs ${word}, which is not among the deployed files: ${remedy}`)
  }
  if (![binary, ...args].some((word) => /(^|[\s='"])(\.\/)?bin\b/.test(word)))
    throw new CliError(`the command "${[binary, ...args].join(' ')}" names none of the deployed files: ${remedy}`)
  if (!isInBin(binary)) return
  if (((await stat(join(root, binary))).mode & 0o111) === 0)
    throw new CliError(`${basename(binary)} is not executable: \`chmod +x\` it, or name its interpreter with --binary`)
  const fault = findShebangFault(join(root, binary))
  if (fault !== null) throw new CliError(`${basename(binary)} cannot be started: ${fault}`)
}

/** Copies files within a program's limits. Every peer may fetch them, so likely secrets stay behind. */
class Collector {
  readonly #roots: string[]
  readonly #signal: AbortSignal | undefined
  #files = 0
  #bytes = 0

  /** Links may lead only into `root` and `origin`. */
  constructor(root: string, signal: AbortSignal | undefined, origin = root) {
    this.#roots = [root, origin]
    this.#signal = signal
  }

  async copy(from: string, to: string, parents: string[] = []): Promise<void> {
    this.#signal?.throwIfAborted()
    const real = await realpath(from).catch(() => null)
    if (real === null || parents.includes(real) || !this.#roots.some((root) => isWithin(real, root)))
      throw new CliError(`the link ${from} is broken, circular or leads out of the folder: replace it with a copy`)
    if (basename(real) === 'hp.cfg')
      throw new CliError(`${from} holds a node's secret key: deploy only the program's folder`)
    const found = await stat(real)
    if (found.isDirectory()) {
      await mkdir(to, { recursive: true })
      const names = (await readdir(real)).filter((name) => parents.length > 0 || !name.startsWith('.'))
      for (const name of names) await this.copy(join(from, name), join(to, name), [...parents, real])
      // A manifest lists only files, so peers would lack an empty folder.
      if (parents.length > 0 && (await readdir(to)).length === 0) await rmdir(to)
      return
    }
    if (!found.isFile()) throw new CliError(`${from} is neither a file nor a folder: remove it`)
    this.#bytes += found.size
    if (++this.#files > CONTRACT_FILES_MAX || this.#bytes > CONTRACT_BYTES_MAX)
      throw new CliError(`a program has at most ${CONTRACT_FILES_MAX} files and 1 GiB: bundle it, or leave files out`)
    await copyFile(real, to)
    await chmod(to, (found.mode & 0o111) === 0 ? 0o644 : 0o755)
  }
}
