/**
 * Chooses the command with which nodes start a program, and checks it against the program's files. Nodes get only bin/
 * and the state, so a command that works on the author's machine could otherwise fail on all of them.
 */
import { stat } from 'node:fs/promises'
import { basename, dirname, isAbsolute, join, normalize, relative, resolve } from 'node:path'
import { isFile } from '../../base/util/files.ts'
import { checkShebang } from '../../contract/shebang.ts'
import { isIncludable, isLeftOut, isPipScriptFolder } from '../../governance/programs/left-out.ts'
import type { Listing } from '../../governance/programs/listing.ts'
import type { ContractFile, ProgramCommand } from '../../governance/programs/manifest.ts'
import { CliError } from '../errors.ts'
import { ONE_TIME_USERS } from '../operator/signed-only.ts'
import { type AdapterChoice, isAdapter, splitWords } from './adapters/index.ts'

/** The options that change a program's command. */
export interface CommandOptions {
  binary?: string
  binargs?: string
  adapter?: AdapterChoice
}

const isInBin = (word: string) => /^(\.\/)?bin\/./.test(word)
export const isInState = (word: string) => /^(\.\/)?state\//.test(word)
const toWords = (args: string) => args.split(/\s+/).filter(Boolean)

/** A file that cannot start by itself takes the place of the script that the current interpreter runs. */
export async function commandForFile(path: string, current: ProgramCommand): Promise<ProgramCommand> {
  const name = `bin/${basename(path)}`
  if ([current.binary, ...current.args].map(normalize).includes(name)) return current
  const script = isInBin(current.binary) ? -1 : current.args.findIndex(isInBin)
  const kept = current.settings?.includes(ONE_TIME_USERS) && { settings: [ONE_TIME_USERS] }
  if (script < 0 || ((await stat(path)).mode & 0o111) !== 0) return { binary: name, args: [], ...kept }
  return { ...current, args: current.args.with(script, name) }
}

/** Finds the file that a path of the program means, through its links. Returns 'folder' for a folder. */
function findEntry(files: ContractFile[], word: string): ContractFile | 'folder' | null {
  const byPath = new Map(files.map((file) => [file.path, file]))
  let path = ''
  for (const name of normalize(word).split('/').filter(Boolean)) {
    path = join(path, name)
    path = byPath.get(path)?.link ?? path
  }
  return byPath.get(path) ?? (files.some((file) => file.path.startsWith(`${path}/`)) ? 'folder' : null)
}

/** The options may name a deployed file by its path here, or by its path inside the folder. */
export async function applyOptions(
  command: ProgramCommand,
  options: CommandOptions,
  path: string,
  { files }: Listing
): Promise<ProgramCommand> {
  const locate = (word: string): string => {
    const inner = [relative(path, resolve(word)) || basename(path), word].filter((each) => !isAbsolute(each))
    const isProgramFile = (place: string) => isInBin(place) && (findEntry(files, place) ?? 'folder') !== 'folder'
    return inner.map((each) => join('bin', each)).find(isProgramFile) ?? word
  }
  const binary = options.binary === undefined ? command.binary : locate(options.binary)
  const split = isAdapter(options.adapter) ? splitWords : toWords
  if (options.binargs !== undefined) return { ...command, binary, args: split(options.binargs).map(locate) }
  if (binary === command.binary) return command
  return { ...command, binary, args: !isInBin(binary) && (await isFile(path)) ? [`bin/${basename(path)}`] : [] }
}

/** Nodes get only bin/ and the state, so a command that names another file of the project would fail on each of them. */
export async function checkStaysInProgram({ binary, args }: ProgramCommand, project: string): Promise<void> {
  if (binary.trim() !== binary)
    throw new CliError(
      `binary in contract.json begins or ends with white space: remove it from ${JSON.stringify(binary)}`
    )
  const [first = '', ...others] = binary.split(' ')
  if (others.length > 0 && !first.includes('/'))
    throw new CliError(`binary in contract.json takes the program alone: "binary": "${first}", and the rest in binargs`)
  if (binary.startsWith('~/') || /^(?!(\.\/)?(bin|state)\/)[^/].*\/bin\/python[\d.]*$/.test(binary))
    throw new CliError(
      `contract.json names ${binary}, which is not part of the program: name a command such as "node" or "python3" and install its packages into bin/, or give an absolute path that every node has`
    )
  if (binary.includes('/') && !isAbsolute(binary) && !isInBin(binary) && !isInState(binary)) throw outside(binary)
  if (binary.includes('\\')) throw new CliError(`binary in contract.json has a backslash: write paths with /`)
  const windows = args.find((word) => /^(\.\\)?bin\\/.test(word))
  if (windows !== undefined) throw new CliError(`${windows} in contract.json has a backslash: write paths with /`)
  for (const word of [binary, ...args]) {
    if (isInBin(word) || isInState(word) || !/[./]/.test(word)) continue
    // An absolute path may name what the operator has installed, such as a virtual environment.
    const isOwn = !isAbsolute(word) || word.startsWith(`${project}/bin/`)
    if (isOwn && (await isFile(resolve(project, word)))) throw outside(word)
  }
}

function outside(word: string): CliError {
  const remedy = `put the file there, or let the build do so, and name it bin/${basename(word)}`
  return new CliError(`contract.json names ${word}, and nodes get only the project's bin/: ${remedy}`)
}

/** Catches a command that was kept from another program. */
export function checkNamesProgram({ binary, args }: ProgramCommand, remedy: string): void {
  if (![binary, ...args].some((word) => /(^|[\s='"])(\.\/)?bin\b/.test(word)))
    throw new CliError(`the command "${[binary, ...args].join(' ')}" names none of the deployed files: ${remedy}`)
}

function isInPipScriptFolder(files: ContractFile[], path: string): boolean {
  const folder = dirname(path)
  const parent = `${dirname(folder)}/`
  const below = files.filter((file) => file.path.startsWith(parent))
  const siblings = below.map((file) => file.path.slice(parent.length).split('/')[0] as string)
  return isPipScriptFolder(basename(folder), siblings)
}

/** Throws CliError unless the program has the files that its command names, and can start. */
export function checkCommand(
  { binary, args }: ProgramCommand,
  { files, sources }: Listing,
  remedy: string,
  isAdapted = false
): void {
  for (const word of [binary, ...args].filter(isInBin)) {
    if (findEntry(files, word) !== null) continue
    const top = normalize(word).split('/', 2).join('/')
    if (isIncludable(top) && findEntry(files, top) === null && !isLeftOut(normalize(word), [top]))
      throw new CliError(
        `the command needs ${word}, which is left out as a hidden file: if every peer may fetch all of ${top}, add "include": ["${top}"] to contract.json`
      )
    if (isLeftOut(normalize(word), isIncludable(top) ? [top] : []))
      throw new CliError(`the command needs ${word}, which is left out as a hidden or temporary file: rename it`)
    if (isInPipScriptFolder(files, normalize(word))) {
      const why = "the commands that pip installs are left out, because they name this machine's Python"
      throw new CliError(`the command needs ${word}, but ${why}: copy it to bin/start.py, and run that with python3`)
    }
    throw new CliError(`the command needs ${word}, which is not among the program's files: ${remedy}`)
  }
  const entry = isInBin(binary) ? findEntry(files, binary) : null
  if (entry === null) return
  if (entry === 'folder') throw new CliError(`${binary} is a folder: ${remedy}`)
  // An adapter runs a WASI module.
  if (isAdapted && binary.endsWith('.wasm')) return
  if (!entry.executable)
    throw new CliError(`${basename(binary)} is not executable: \`chmod +x\` it, or start it with its interpreter`)
  const fault = checkShebang(sources.get(entry.path) as string)
  if (fault !== null) throw new CliError(`${basename(binary)} cannot be started: ${fault}`)
}
