/**
 * The key `data` of contract.json. Many existing programs write beside their code, but a contract's bin/ is read-only.
 * `data` lists those paths, and the adapter keeps them in the replicated state. This file validates the list, and moves
 * the files that the project has at those paths aside, to serve as the initial data.
 */

import { lstat, writeFile } from 'node:fs/promises'
import { join, posix } from 'node:path'
import { DATA_PATHS_MAX, FOLDER_MARK, isDataPath, SEED_DATA } from '../../../adapters/data.ts'
import { ifThere, makeDirs, statOrNull } from '../../../base/util/files.ts'
import { isWithin } from '../../../base/util/is-within.ts'
import { showValue, WrongValue } from '../../../config/specs.ts'
import { describeFile, listBelow } from '../../../governance/programs/files.ts'
import { isLeftOut } from '../../../governance/programs/left-out.ts'
import type { Listing } from '../../../governance/programs/listing.ts'
import { byPath, hasBelow, linkEntry } from '../../../governance/programs/manifest.ts'
import { CliError } from '../../errors.ts'

const withoutSlash = (path: string): string => path.replace(/\/$/, '')

/** @throws WrongValue */
export function readDataPaths(value: unknown): string[] {
  const example = '["bin/db.sqlite3", "bin/uploads/"]'
  if (!Array.isArray(value) || value.length > DATA_PATHS_MAX || !value.every((each) => typeof each === 'string'))
    throw new WrongValue(
      `must be an array of at most ${DATA_PATHS_MAX} paths, such as ${example}; it is ${showValue(value)}`
    )
  const paths = value.map((path) => posix.normalize(path))
  for (const [index, path] of paths.entries()) {
    if (path.includes('*'))
      throw new WrongValue(`has ${showValue(path)}, but does not accept patterns: name the folder`)
    if (!isDataPath(path))
      throw new WrongValue(`has ${showValue(value[index])}, but takes files and folders below bin/, as in ${example}`)
    const outer = paths.find((other, at) => at !== index && isWithin(path, other))
    if (outer !== undefined) throw new WrongValue(`has ${showValue(path)}, which ${showValue(outer)} covers: remove it`)
  }
  return paths
}

/** Ends each path that is a folder of the project with a slash. */
export async function markFolders(paths: string[], root: string, key = 'data'): Promise<string[]> {
  const mark = async (path: string): Promise<string> => {
    const found = await statOrNull(join(root, withoutSlash(path)))
    if (found?.isFile() && path.endsWith('/'))
      throw new CliError(`${key} in contract.json has ${path}, which is a file: remove the slash`)
    return found?.isDirectory() ? `${withoutSlash(path)}/` : path
  }
  return (await Promise.all(paths.map(mark))).sort()
}

/** Moves what lies at the data's paths out of the code, so that no part of the program takes it for the live data. */
export function withSeedData(listing: Listing, data: readonly string[]): Listing {
  if (data.length === 0) return listing
  const paths = listing.files.map(({ path }) => path)
  const ownerOf = (path: string) => data.find((each) => isWithin(path, each))
  const moved = (path: string) => (ownerOf(path) === undefined ? path : path.replace('bin', `bin/${SEED_DATA}`))
  if (hasBelow(paths, `bin/${SEED_DATA}`))
    throw new CliError(`the adapter needs the name bin/${SEED_DATA}: rename yours`)
  for (const { path, link } of listing.files) {
    const inner = data.find((each) => each !== path && isWithin(each, path))
    if (inner !== undefined)
      throw new CliError(
        `data in contract.json has ${inner}, but ${path} is ${link === undefined ? 'a file' : `a link: name ${inner.replace(path, link)}`}`
      )
    if (link !== undefined && ownerOf(path) !== undefined && ownerOf(link) === undefined)
      throw new CliError(`the link ${path} is data, and leads to ${link}, which is not: replace it with a copy`)
    const log = data.find((each) => path === `${each}-wal` || path === `${each}-journal`)
    if (log !== undefined && listing.files.some((file) => file.path === path && file.bytes > 0))
      throw new CliError(
        `${path} may hold writes that ${log} lacks: stop the program that has it open, or run \`sqlite3 ${log} 'PRAGMA wal_checkpoint'\``
      )
  }
  const isLeftover = (path: string) =>
    data.some((each) => ['-wal', '-shm', '-journal'].some((end) => path === each + end))
  const files = listing.files
    .filter(({ path }) => !isLeftover(path))
    .map((file) =>
      file.link === undefined ? { ...file, path: moved(file.path) } : linkEntry(moved(file.path), moved(file.link))
    )
  const sources = new Map([...listing.sources].map(([path, place]) => [moved(path), place]))
  return { ...listing, files: files.sort(byPath), sources }
}

/** Programs expect the empty folders that their installation has made for data. */
export async function withEmptyFolders(
  listing: Listing,
  data: readonly string[],
  root: string,
  workDir: string,
  included: readonly string[]
): Promise<Listing> {
  const paths = listing.files.map(({ path }) => path)
  const files = [...listing.files]
  const sources = new Map(listing.sources)
  for (const top of data.filter((path) => path.endsWith('/'))) {
    if ((await ifThere(lstat(join(root, withoutSlash(top)))))?.isDirectory() !== true) continue
    for (const name of (await listBelow(join(root, top))).folders) {
      const path = `${top}${name}/${FOLDER_MARK}`
      if (hasBelow(paths, top + name) || isLeftOut(path, included) || sources.has(path)) continue
      const source = join(workDir, FOLDER_MARK)
      await makeDirs(workDir)
      await writeFile(source, '')
      files.push(await describeFile(path, source))
      sources.set(path, source)
    }
  }
  return { ...listing, files: files.sort(byPath), sources }
}
