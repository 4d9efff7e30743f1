/**
 * Wraps an unmodified program in an adapter: adds the adapter's script to the program's files, and changes the command
 * to `node <adapter> … <original command>`. The program's hash then covers the adapter, so nodes of all releases run
 * the same one.
 */

import { realpath } from 'node:fs/promises'
import { basename, dirname, isAbsolute, join } from 'node:path'
import { adaptedOf, toArguments } from '../../../adapters/arguments.ts'
import { ADAPTER_FILE, type AdaptedCommand } from '../../../adapters/options.ts'
import { findInPath } from '../../../base/util/executable.ts'
import { isReachable } from '../../../base/util/files.ts'
import { pythonVersionIn } from '../../../base/util/interpreters.ts'
import { isWithin } from '../../../base/util/is-within.ts'
import { PACKAGE_DIR } from '../../../base/util/package.ts'
import { findUnmetNeeds, type Grants, parseSettings, toSettings } from '../../../config/index.ts'
import { findAskedPython } from '../../../contract/adapted-python.ts'
import { CONTRACT_PATH } from '../../../contract/process/command.ts'
import { realPathOrNull } from '../../../contract/sandbox/host-files.ts'
import { findPrograms } from '../../../contract/sandbox/programs.ts'
import { findRuntimes } from '../../../contract/sandbox/runtimes.ts'
import { isInSystem } from '../../../contract/sandbox/system-paths.ts'
import { type Listing, listProgram } from '../../../governance/programs/listing.ts'
import { byPath, type ProgramCommand } from '../../../governance/programs/manifest.ts'
import { CliError } from '../../errors.ts'
import { withSeedData } from './data.ts'

const ADAPTER_SOURCE = join(PACKAGE_DIR, 'dist', 'program', basename(ADAPTER_FILE))
/** A placeholder for the node directory, which does not exist yet. */
const NO_DIR = '/nonexistent'

export type Adapter = Omit<AdaptedCommand, 'words'>

/** A later entry replaces one of the same path. */
export function mergeListings(...listings: Listing[]): Listing {
  const files = new Map(listings.flatMap((listing) => listing.files.map((file) => [file.path, file] as const)))
  return {
    files: [...files.values()].sort(byPath),
    sources: new Map(listings.flatMap(({ sources }) => [...sources])),
    leftOut: listings.flatMap(({ leftOut }) => leftOut)
  }
}

const environmentOf = async (program: string): Promise<string | null> =>
  (await isReachable(join(program, '../../pyvenv.cfg'))) ? dirname(dirname(program)) : null

/** Spells an installed program so that a contract finds it. */
export async function findInstalled(binary: string): Promise<string> {
  if (!isAbsolute(binary) && (binary.includes('/') || findInPath(binary, CONTRACT_PATH) !== null)) return binary
  const path = isAbsolute(binary) ? binary : findInPath(binary)
  if (path === null) throw new CliError(`the program ${binary} is not installed: install it, or give its full path`)
  const isKept = isInSystem(path) || !(await isReachable(path)) || (await environmentOf(path)) !== null
  return isKept ? path : await realpath(path)
}

/**
 * Returns the paths outside the system's folders that the sandbox must expose. The node exposes the runtime of the
 * command that it starts, but that is now the adapter, so the wrapped program's runtime must be requested.
 */
async function findPaths(binary: string, args: string[], { sources }: Listing): Promise<string[]> {
  const own = sources.get(binary.replace(/^\.\//, ''))
  // A name may be a link out of the system.
  const start = own ?? (isAbsolute(binary) ? binary : findInPath(binary, CONTRACT_PATH))
  if (start === null || realPathOrNull(start) === process.execPath) return []
  const programs = findPrograms(start, NO_DIR, CONTRACT_PATH, args).filter(
    (path) => path !== own && path !== process.execPath
  )
  const paths: string[] = []
  for (const program of programs) {
    const environment = await environmentOf(program)
    const { paths: parts, links } = findRuntimes([program], NO_DIR)
    if (environment !== null) return [...paths, environment]
    paths.push(...parts, ...links.map(({ at }) => at))
  }
  return paths
}

/** If the sandbox hides an adapted program's binary, the adapter runs the next program of that name. */
export function refuseHiddenBinary(program: ProgramCommand, grants: Grants): void {
  if (findAskedPython(program.args) !== null) return
  const found = findInPath(adaptedOf(program)?.words[0] ?? '', CONTRACT_PATH)
  if (found === null || realPathOrNull(found) === process.execPath) return
  const places = [found, realPathOrNull(found) ?? found].filter((place) => !isInSystem(place))
  const denied = (parseSettings(findUnmetNeeds(program.settings, grants)).sandboxpaths ?? []) as string[]
  if (denied.some((path) => places.some((place) => isWithin(place, path))))
    throw new CliError(
      `the sandbox would hide ${found}, and another program of that name might run: grant the sandboxpaths ${denied.join(', ')}, or name another binary by its full path`
    )
}

/** Returns the program with the adapter around its command, or as it is without one. */
export async function wrap(
  adapter: Adapter | null,
  command: ProgramCommand,
  listing: Listing
): Promise<[ProgramCommand, Listing]> {
  if (adapter === null) return [command, listing]
  if (adapter.name === 'stdio' && adapter.options.subcommands !== undefined && adapter.options.input !== 'arguments')
    throw new CliError('"subcommands" restricts nothing without "input": "arguments": add that to "adapteroptions"')
  // Each node finds such a Python itself, and shows its runtime without a grant.
  const isNodePython = pythonVersionIn(command.binary) !== null
  const binary = isNodePython ? command.binary : await findInstalled(command.binary)
  const needed = isNodePython ? [] : await findPaths(binary, command.args, listing)
  const values = parseSettings(command.settings ?? [])
  const asked = [(values.sandboxpaths ?? []) as string[], needed].flat()
  const paths = asked.length > 0 && { sandboxpaths: [...new Set(asked)] }
  const settings = toSettings({ ...values, ...paths, adapter: adapter.name, resident: true })
  const { nodepython: _, ...chosen } = adapter.options
  // Nodes act on this option, and must not apply it to the programs of earlier releases.
  const defaults = adapter.name === 'http' && { hashkeys: true }
  const options = { ...defaults, ...chosen, ...(isNodePython && { nodepython: true }) }
  const args = [ADAPTER_FILE, ...toArguments({ ...adapter, options, words: [binary, ...command.args] })]
  const onProblem = (words: string): never => {
    throw new CliError(words)
  }
  const own = await listProgram(ADAPTER_SOURCE, { checkPublishable: () => null, onProblem })
  return [{ binary: 'node', args, settings }, mergeListings(withSeedData(listing, adapter.options.data ?? []), own)]
}

/** The reverse of `wrap`, for a deploy that keeps the command in force. */
export function unwrap(command: ProgramCommand): { adapter: Adapter | null; command: ProgramCommand } {
  const adapted = adaptedOf(command)
  if (adapted === null) return { adapter: null, command }
  const {
    words: [binary = '', ...args],
    ...adapter
  } = adapted
  const settings = command.settings?.filter((setting) => !/^(adapter|resident)=/.test(setting)) ?? []
  return { adapter, command: { binary, args, ...(settings.length > 0 && { settings }) } }
}
