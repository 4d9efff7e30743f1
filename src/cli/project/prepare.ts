/**
 * Turns a project, a folder or a file into a program: a manifest of files with a command, which any node can fetch and
 * run. Every command that takes a program goes through here, so that `dev`, `check`, `new` and `deploy` treat it alike.
 *
 * For a project, the steps are: read contract.json, run its build, list bin/, check the command against the files, find
 * the initial state, add public/ as the web page, and wrap the command in an adapter if one is chosen.
 *
 * Every peer can fetch a program, so links out of the project and likely secrets are refused or left out.
 */

import { readdir, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { type AdapterName, describeIdleOptions, findCoveredData } from '../../adapters/index.ts'
import { checkLibraries } from '../../base/compat/old-libraries.ts'
import { exists, ifThere, isFile, makeDirs, statOrNull } from '../../base/util/files.ts'
import { listSome } from '../../base/util/format.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { toSettings } from '../../config/index.ts'
import { copyFiles, holds } from '../../governance/programs/files.ts'
import { emptyFolder } from '../../governance/programs/folders.ts'
import { hasSecretName, isIncludable } from '../../governance/programs/left-out.ts'
import { type Listing, listProgram } from '../../governance/programs/listing.ts'
import {
  type ContractManifest,
  decodeManifest,
  encodeManifest,
  type ProgramCommand
} from '../../governance/programs/manifest.ts'
import { CliError } from '../errors.ts'
import { ONE_TIME_USERS } from '../operator/signed-only.ts'
import { printNote } from '../terminal/output.ts'
import {
  type Adapter,
  adviseOnFolder,
  adviseOnNeighbours,
  findLoneProgram,
  isAdapter,
  markFolders,
  mergeListings,
  unwrap,
  withBytecode,
  withEmptyFolders,
  wrap
} from './adapters/index.ts'
import {
  adviseOnBareName,
  adviseOnLibrary,
  findLikeSecrets,
  findPackagesBehind,
  findRequirementsBehind
} from './advice.ts'
import { buildProject, EXAMPLES, MissingToolError } from './build.ts'
import { CONTRACT_JSON, type ContractJson, nameOfFile, readContractJson } from './contract-json.ts'
import { type BuildTarget, buildForNetwork, refuseDevelopmentBuild } from './deploy-build.ts'
import { refuseFetched } from './fetched.ts'
import { findIncluded } from './include.ts'
import { type InitialState, listInitialState, placeOf, writeInitialState } from './initial-state.ts'
import { findInitialStateFaults, holdsStoreLibrary } from './initial-state-faults.ts'
import { withListFiles } from './list-files.ts'
import { listStrayConfigs, refuseArchives, refuseSecretKeys } from './node-keys.ts'
import { adviseOnOldPage, withPage } from './public-folder.ts'
import { describeChosenPython, pinPython } from './python.ts'
import {
  applyOptions,
  type CommandOptions,
  checkCommand,
  checkNamesProgram,
  checkStaysInProgram,
  commandForFile,
  isInState
} from './start-command.ts'
import { refuseOwnVariables } from './variables.ts'

const LEFT_OUT_SHOWN = 8
const NO_COMMAND: ProgramCommand = { binary: '', args: [] }

/** A program that is built, listed and checked. Its files still lie where they were found. */
export interface Program {
  name: string
  description: string
  /** Inputs that demonstrate the contract. */
  sample: string[]
  manifest: ContractManifest
  /** Where a file of the manifest lies on this machine. */
  sourceOf(path: string): string
  initialState: InitialState | null
  /** True if contract.json turns unsigned inputs off, which only a new network can do. */
  wantsSignedOnly?: boolean
  /** For a project: the folder that holds its contract.json and the result of its build. */
  root?: string
  /** What the user should know. */
  notes: string[]
}

export interface PrepareOptions extends CommandOptions {
  /** A folder that lasts until the program is written. Only a project that cannot be built in place is copied there. */
  workDir: string
  signal?: AbortSignal | undefined
  /** Shows what a failed build has printed. */
  show?: (text: string) => void
  /** For a deploy: the command in force, which stays as far as it fits. A deploy takes a plain folder, and no state. */
  replaces?: ProgramCommand
  /** For a deploy: the directory of its node, to tell which files of the project's initial state the network lacks. */
  nodeDir?: string
  /** For `new` and `deploy`, which run a project's `deploybuild` if it has one. */
  target?: BuildTarget
  /** For a deploy: the secret keys of its nodes, which are then recognised in more forms than a copy of hp.cfg. */
  secretKeys?: Uint8Array[]
  /** For `new`: the operator's choice, which overrides that of contract.json. */
  unsignedinputs?: 'on' | 'off' | undefined
  /** For a single file: its command, which the caller has checked. */
  command?: ProgramCommand
  /** Lets the example that contract.json names stand in, if the build's tool is missing. */
  mayFallBack?: boolean
  /** Leaves out the build, because no source has changed since the last one. */
  isBuilt?: boolean
  /** Is called when a build has ended, also a failed one, and before its result is read. */
  afterBuild?: () => void
  /** For `check`: keys that replace those of contract.json. */
  changes?: Partial<ContractJson>
}

/** Builds, lists and checks a program. Whatever would keep a node from taking it is refused here, with an error in words. */
export async function prepareProgram(named: string, options: PrepareOptions): Promise<Program> {
  const program = await prepareNamed(named, options)
  const { sourceOf, initialState, notes } = program
  const strays = await listStrayConfigs(program.manifest, sourceOf, options.secretKeys)
  const manifest = { ...program.manifest, files: program.manifest.files.filter(({ path }) => !strays.includes(path)) }
  if (strays.length > 0)
    notes.push(`warning: the program omits ${listSome(strays)}, because every peer could fetch a node's key there`)
  notes.push(...describeChosenPython(manifest, program.root ?? '.', options.replaces !== undefined))
  const code = manifest.files.filter(({ link }) => link === undefined).map(({ path }) => sourceOf(path))
  const data = initialState === null ? [] : [...initialState.taken].map((path) => placeOf(initialState, path))
  const places = [...new Set(code), ...data]
  await refuseSecretKeys(places, options.secretKeys)
  await refuseArchives(places)
  return { ...program, manifest }
}

async function prepareNamed(named: string, options: PrepareOptions): Promise<Program> {
  const path = resolve(named)
  await refuseFetched(path)
  if (options.target !== undefined) await refuseDevelopmentBuild(path)
  const isSingle = await isFile(path)
  if (isAdapter(options.adapter) && options.binary === undefined && (await statOrNull(path))?.isDirectory() !== true)
    return await prepareLone(named, options.adapter, options)
  const isProject = !isSingle && (await exists(join(path, CONTRACT_JSON)))
  if (isProject || (!isSingle && options.replaces === undefined)) {
    if (!isProject && isAdapter(options.adapter)) throw new CliError(await adviseOnFolder(options.adapter, path))
    return await prepareProject(await realpath(path), options)
  }
  const listing = await list(isSingle ? path : await findBin(path), [await realpath(path)], options.signal)
  const kept = unwrap(options.replaces ?? NO_COMMAND)
  const name = options.adapter ?? kept.adapter?.name ?? 'none'
  const fitting = { ...options, adapter: name, replaces: kept.command }
  const command = options.command ?? (await fitCommand(path, isSingle, listing, fitting))
  if (isAdapter(name) && kept.adapter?.unknown !== undefined)
    throw new CliError(
      `the program in force has adapter options of a later release (${listSome(kept.adapter.unknown)}): upgrade hp-p2p, or deploy a project`
    )
  const adapter = isAdapter(name) ? { name, options: kept.adapter?.options ?? {} } : null
  return { ...describeFile(path, adapter), ...assemble(...(await wrap(adapter, command, listing)), null, []) }
}

const describeFile = (path: string, adapter: Adapter | null) => ({
  name: nameOfFile(path),
  description: path,
  sample: [adapter?.name === 'http' ? 'GET /' : 'hello']
})

/** By default, a network takes only signed inputs, and browsers and curl call it as one-time users. */
function settingsOf(json: Partial<ContractJson>, { target, replaces, unsignedinputs }: PrepareOptions): string[] {
  const isDefault = target !== undefined && (json.unsignedinputs ?? 'auto') === 'auto'
  // A deploy must not open a network to unsigned callers that has refused them so far.
  const isWanted = replaces ? replaces.settings?.includes(ONE_TIME_USERS) : unsignedinputs === undefined
  return toSettings({ onetimeusers: isDefault && isWanted === true, ...json })
}

async function prepareLone(named: string, name: AdapterName, options: PrepareOptions): Promise<Program> {
  const { binargs, signal, changes = {} } = options
  const adapter = { name, options: { ...changes.adapteroptions, ...(changes.data && { data: changes.data }) } }
  const { command: plain, files } = await findLoneProgram(named, binargs)
  const command = { ...(await pinPython(plain, null, options.replaces)), settings: settingsOf(changes, options) }
  const listings = await Promise.all(files.map(async (file) => list(file, [await realpath(file)], signal)))
  const listing = mergeListings(...listings)
  checkCommand(command, listing, 'name each file by its path here', true)
  const brought = files.filter((file) => file !== resolve(named))
  const notes =
    brought.length > 0 ? [`the program gets a read-only copy of ${listSome(brought)}, which every peer can fetch`] : []
  const main = files.find((file) => file === resolve(named)) ?? files[0]
  if (main !== undefined) notes.push(...(await adviseOnNeighbours(adapter.name, main)))
  return { ...describeFile(named, adapter), ...assemble(...(await wrap(adapter, command, listing)), null, notes) }
}

/** If a folder's only visible entry is bin/, that is the program. */
async function findBin(folder: string): Promise<string> {
  const names = (await readdir(folder)).filter((name) => !name.startsWith('.'))
  return names.join() === 'bin' ? join(folder, 'bin') : folder
}

async function fitCommand(path: string, isSingle: boolean, listing: Listing, options: PrepareOptions) {
  const { binary, args, settings } = options.replaces ?? NO_COMMAND
  const current = { binary, args, ...(settings && { settings }) }
  const applied = await applyOptions(isSingle ? await commandForFile(path, current) : current, options, path, listing)
  const command = await pinPython(applied, null, options.replaces)
  const remedy = 'name the command with --binary and --binargs'
  checkCommand(command, listing, remedy, isAdapter(options.adapter))
  checkNamesProgram(command, remedy)
  return command
}

/** Returns the folder that holds contract.json, and the one that holds bin/ and public/. */
async function runBuild(folder: string, { name, build, deploybuild }: ContractJson, options: PrepareOptions) {
  const { target, isBuilt, afterBuild, show = printNote } = options
  if (deploybuild !== undefined && target !== undefined)
    return await buildForNetwork(folder, { name, build: deploybuild }, target, { ...options, show })
  if (build === undefined || isBuilt) return { root: folder, output: folder }
  const root = await buildProject(folder, { name, build }, { ...options, show }).finally(afterBuild)
  return { root, output: root }
}

async function prepareProject(folder: string, options: PrepareOptions): Promise<Program> {
  const notes: string[] = []
  const json = { ...(await readContractJson(folder)), ...options.changes }
  const { name, description, sample, build, fallback } = json
  let built: { root: string; output: string }
  try {
    built = await runBuild(folder, json, options)
  } catch (error) {
    if (!(error instanceof MissingToolError) || fallback === undefined || !options.mayFallBack) throw error
    const example = await realpath(join(EXAMPLES, basename(fallback))).catch(() => Promise.reject(error))
    const other = await prepareProject(example, { ...options, mayFallBack: false })
    return { ...other, notes: [`${build?.[0]} is not installed: ${other.name} runs instead of ${name}`] }
  }
  const { root, output } = built
  const choice = options.adapter ?? json.adapter
  const data = await markFolders(json.data ?? [], output)
  if (data.length > 0 && !isAdapter(choice))
    throw new CliError('data in contract.json needs an adapter: a contract of your own keeps its data in state/')
  const local = await markFolders(json.adapteroptions?.local ?? [], output, 'local')
  const covered = findCoveredData({ data, local })
  if (covered !== undefined)
    throw new CliError(
      `data in contract.json has ${covered}, which "local" keeps from being replicated: name less in "local"`
    )
  const adapterOptions = {
    ...json.adapteroptions,
    ...(data.length > 0 && { data }),
    ...(local.length > 0 && { local })
  }
  const adapter = isAdapter(choice) ? { name: choice, options: adapterOptions } : null
  notes.push(...describeIdleOptions(adapter?.name ?? null, { ...json.adapteroptions, ...(adapter && { data }) }))
  refuseOwnVariables(json.env ?? [], adapter?.name)
  if (json.env?.length && options.target) notes.push('every operator and every peer can read "env" of contract.json')
  const included = await findIncluded(output, json.include ?? [])
  const own = await list(join(output, 'bin'), [output, root, folder], options.signal, included)
  const listing = await withListFiles(
    own,
    { included, publicEvents: json.publicevents, privateEvents: json.privateevents, gate: json.gate },
    options.workDir
  )
  const written = {
    binary: json.binary,
    args: json.binargs,
    settings: settingsOf({ ...json, adapter: 'none' }, options)
  }
  const applied = await applyOptions(written, { ...options, adapter: choice ?? 'none' }, folder, listing)
  const command = await pinPython(applied, folder, options.replaces)
  await checkStaysInProgram(command, root)
  checkCommand(
    command,
    listing,
    'correct binary or binargs in contract.json, or let the build make it',
    adapter !== null
  )
  const isDeploy = options.replaces !== undefined
  if (isDeploy && adapter === null && listing.files.length === 0 && [command.binary, ...command.args].some(isInState))
    throw new CliError(`${folder} keeps its program in the state, which only the contract itself can change`)
  // A build may have bundled the packages.
  const behind = build === undefined ? await findPackagesBehind(root, listing.files) : []
  if (behind.length > 0)
    notes.push(
      `package.json names ${listSome(behind)}, and nodes get only bin/: install what the contract imports with \`npm install --prefix bin <name>\``
    )
  const required = await findRequirementsBehind(root, listing.files)
  if (required.length > 0)
    notes.push(
      `requirements.txt names ${listSome(required)}, and nodes get only bin/: run \`pip install --target bin -r requirements.txt\``
    )
  notes.push(...adviseOnBareName(command, listing.files))
  const outdated = await checkLibraries(listing.sources)
  if (outdated !== null) throw new CliError(outdated)
  const notResident = await adviseOnLibrary(command, listing)
  if (notResident !== null) notes.push(notResident)
  const initialState = isDeploy ? null : await findInitialState(root, json, notes)
  if (options.nodeDir !== undefined) notes.push(...(await adviseOnIgnoredState(root, json, options.nodeDir)))
  const faults = initialState === null ? [] : await findInitialStateFaults(initialState)
  if (faults.length > 0) {
    const more = faults.length > LEFT_OUT_SHOWN ? `; and ${faults.length - LEFT_OUT_SHOWN} more` : ''
    const words = faults.slice(0, LEFT_OUT_SHOWN).join('; ') + more
    if (await holdsStoreLibrary(listing)) throw new CliError(`the initial state cannot be used: ${words}`)
    notes.push(`a contract library could not use the initial state: ${words}`)
  }
  // Under `dev`, the bundler's own server shows the page, and public/ may well be old.
  const oldPage = options.afterBuild === undefined ? await adviseOnOldPage(output) : null
  if (oldPage !== null) notes.push(oldPage)
  const whole = await withPage(await withBytecode(listing, adapter, command, options), output, (page) =>
    list(page, [output, root, folder], options.signal)
  )
  const writable = [...data, ...local.filter((path) => path.startsWith('bin/'))]
  const complete = await withEmptyFolders(whole, writable, output, options.workDir, included)
  const program = assemble(...(await wrap(adapter, command, complete)), initialState, notes)
  return { name, description, sample, root, wantsSignedOnly: json.unsignedinputs === 'off', ...program }
}

/** Every peer may fetch a program, so links may lead only into `roots`, and to nothing that looks like a secret. */
function list(source: string, roots: string[], signal?: AbortSignal, included?: string[]): Promise<Listing> {
  const checkPublishable = (real: string): string | null => {
    if (basename(real) === 'hp.cfg') return "holds a node's secret key: name only the program's own folder"
    const root = roots.find((each) => isWithin(real, each))
    const copy = /^python/.test(basename(real))
      ? 'use `pip install --target bin`, not a virtual environment'
      : 'use a copy'
    if (root === undefined) return `is outside the project, where no other node has it: ${copy}`
    return hasSecretName(relative(root, real)) ? 'may hold secrets, and every peer can fetch the program' : null
  }
  const onProblem = (words: string): never => {
    throw new CliError(words)
  }
  return listProgram(source, { checkPublishable, onProblem, signal, included })
}

/** The initial state is no part of a deploy, so no fault in it may prevent one. */
async function adviseOnIgnoredState(root: string, json: ContractJson, nodeDir: string): Promise<string[]> {
  const initial = await findInitialState(root, json, []).catch(() => null)
  // One listing for each folder keeps a large state cheap. A missing folder stands for all that is in it.
  const listings = new Map<string, Set<string> | null>()
  const ignored: string[] = []
  for (const path of initial?.taken ?? []) {
    const parent = dirname(path)
    if (!listings.has(parent)) {
      const names = await readdir(join(nodeDir, parent)).catch(() => null)
      listings.set(parent, names && new Set(names))
    }
    if (listings.get(parent)?.has(basename(path)) === false) ignored.push(path)
  }
  if (ignored.length === 0) return []
  return [
    `note: a deploy does not copy ${listSome(ignored)}, because only a new network takes the initial state. Add data by requests or a migration`
  ]
}

async function findInitialState(root: string, { state }: ContractJson, notes: string[]): Promise<InitialState | null> {
  const place = resolve(root, state ?? 'state')
  const found = await ifThere(stat(place)).catch((error: unknown) => {
    throw new CliError(`the initial state cannot be read: ${messageOf(error)}`)
  })
  if (found?.isDirectory() !== true) {
    if (state !== undefined)
      notes.push(`contract.json names the state ${state}, which is not a folder: the state is empty`)
    return null
  }
  const real = await realpath(place)
  if (real !== root && isWithin(real, root) && !hasSecretName(relative(root, real))) return await listInitialState(real)
  throw new CliError(
    `every node gets the initial state, so it must be an ordinary folder inside the project, not ${real}`
  )
}

function assemble(command: ProgramCommand, listing: Listing, initialState: InitialState | null, notes: string[]) {
  const leftOut = [...listing.leftOut, ...(initialState?.leftOut ?? [])]
  const risky = findLikeSecrets([...listing.files.map(({ path }) => path), ...(initialState?.taken ?? [])])
  if (leftOut.length > 0) notes.push(describeLeftOut(leftOut))
  if (risky.length > 0) notes.push(`every peer can fetch ${listSome(risky)}: move out what holds a secret`)
  return {
    manifest: checkAsPeers({ ...command, files: listing.files }),
    sourceOf: (path: string) => listing.sources.get(path) as string,
    initialState,
    notes
  }
}

function describeLeftOut(paths: string[]): string {
  const includable = paths.filter(isIncludable)
  const which = includable.length === paths.length ? 'one' : listSome(includable)
  let remedy = includable.length > 0 ? `. If the program needs ${which}, name it in "include" of contract.json` : ''
  if (paths.some((path) => /\/\.env(\.|$)/.test(path)))
    remedy += '. Put the variables of .env into "env" of contract.json, where every operator can read them'
  return `no node gets ${listSome(paths)}: hidden files may hold secrets, and sockets or pipes cannot be copied${remedy}`
}

/** Encodes and decodes the manifest, which applies every check that peers will apply. */
function checkAsPeers(manifest: ContractManifest): ContractManifest {
  try {
    return decodeManifest(encodeManifest(manifest))
  } catch (error) {
    throw new CliError(`no other node would take this program (${messageOf(error)}): bundle it, or leave files out`)
  }
}

/** Replaces the bin/ below `root` with the program's files. */
export async function writeBin({ manifest, sourceOf }: Program, root: string): Promise<void> {
  await emptyFolder(join(root, 'bin'))
  await makeDirs(join(root, 'bin'))
  await copyFiles(manifest.files, sourceOf, root)
  if (!(await holds(root, manifest)))
    throw new CliError("the program's files changed while they were copied: try again")
}

/** Fills a new node directory with the program and its initial state. */
export async function writeProgram(program: Program, dir: string): Promise<void> {
  await writeBin(program, dir)
  await writeState(program, dir)
}

export async function writeState({ initialState }: Program, dir: string): Promise<void> {
  if (initialState !== null) await writeInitialState(initialState, dir)
}
