/** Judges the folder for a backup that holds the node's secret key, by who else can read there. */
import { realpath } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { isWithin } from '../../base/util/is-within.ts'
import { contractPaths } from '../../config/index.ts'
import { ArchiveError } from './errors.ts'

/** Resolves the links in a path whose last names may not exist yet. */
export async function resolveLinks(path: string): Promise<string> {
  return await realpath(path).catch(async () =>
    path === dirname(path) ? path : join(await resolveLinks(dirname(path)), basename(path))
  )
}

/**
 * Peers fetch the state and the program, and a part of the program is served as the web page. The contract can read the
 * rest of the node's directory too, except for the folders that its sandbox hides.
 *
 * @returns notes for the operator
 * @throws ArchiveError 'io' if peers could fetch a file in `folder`
 */
export async function checkBackupFolder(dir: string, folder: string): Promise<string[]> {
  const real = await resolveLinks(resolve(folder))
  const findAround = async (...places: string[]) =>
    (await Promise.all(places.map(resolveLinks))).find((place) => isWithin(real, place))
  const paths = contractPaths(dir)
  const shared = await findAround(paths.bin, paths.state, paths.programs)
  if (shared !== undefined)
    throw new ArchiveError(
      'io',
      `a backup holds the secret key, and peers can fetch ${shared}: name a place outside it`
    )
  if ((await findAround(paths.dir)) === undefined || (await findAround(paths.cfg, paths.hist, paths.log))) return []
  return ['the contract can read this backup, and the secret key in it: move it out of the node directory']
}
