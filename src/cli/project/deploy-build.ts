/**
 * Keeps a project's build for development apart from its build for a real network, if contract.json has `deploybuild`.
 *
 * The first may hold trial accounts, and the second the addresses of real nodes, so neither may stand in for the other.
 * `dev` can rebuild bin/ at any moment, also during a deploy. The two builds therefore never share a folder.
 */
import { realpath } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { exists, ifThere, makeDirs, removeAll } from '../../base/util/files.ts'
import { makeUniqueDir } from '../../base/util/unique-dir.ts'
import { CliError } from '../errors.ts'
import { type BuildOptions, buildProject } from './build.ts'
import { CONTRACT_JSON, readContractJson } from './contract-json.ts'

/** The real network that a program is built for. */
export interface BuildTarget {
  /** The full id. It is null for a network that `new` is about to found. */
  network: string | null
  recoveries: readonly string[]
}

/** Runs `deploybuild`. Returns the folder in which it ran, and the one that holds its bin/ and public/. */
export async function buildForNetwork(
  folder: string,
  command: { name: string; build: string[] },
  { network, recoveries }: BuildTarget,
  options: BuildOptions
): Promise<{ root: string; output: string }> {
  await makeDirs(options.workDir)
  const output = await realpath(await makeUniqueDir(join(options.workDir, 'out-')))
  // Operators may have accepted the recoveries in any order, and must still build the same program.
  const env = { HP_OUT: output, HP_NETWORK: network ?? '', HP_RECOVERIES: recoveries.toSorted().join(',') }
  const beforeRetry = () => removeAll(output).then(() => makeDirs(output, 0o700))
  const root = await buildProject(folder, command, { ...options, env, beforeRetry })
  if (await exists(join(output, 'bin'))) return { root, output }
  throw new CliError('deploybuild in contract.json has made no program: let it write into $HP_OUT/bin')
}

/** Throws if `path` is the bin/ of a project with `deploybuild`, or lies in it. */
export async function refuseDevelopmentBuild(path: string): Promise<void> {
  for (let place = (await ifThere(realpath(path))) ?? path; place !== dirname(place); place = dirname(place)) {
    const project = dirname(place)
    if (basename(place) !== 'bin' || !(await exists(join(project, CONTRACT_JSON)))) continue
    // Somebody else's file of that name must not keep a plain program from being deployed.
    const json = await readContractJson(project).catch(() => null)
    if (json?.deploybuild !== undefined)
      throw new CliError(`${place} holds the build for development: name the project itself, ${project}`)
  }
}
