/**
 * An adapted program brings its seed data in bin/hp-first-data (src/adapters/data.ts). That is
 * often a database with real people in it. What lies in the state can be erased, whereas a program never changes, and
 * reaches every backup and every new node. So the first content leaves the program once the state has it.
 *
 * A link in the code may lead into that content, and no program may have a link to nothing. An empty stand-in therefore
 * stays at such a place. The adapter never uses it, because the state has the path or lists it as provided.
 */

import { lstat, readdir, realpath, rm, rmdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { FOLDER_MARK, SEED_DATA } from '../../adapters/index.ts'
import { replaceFile } from '../../base/util/durable-file.ts'
import { ifThere } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import type { ContractFile } from './manifest.ts'

/**
 * @param path of a manifest
 * @param inner data paths, as they are in the state
 */
export function isSeedContent(path: string, inner: readonly string[]): boolean {
  return inner.some((each) => isWithin(path, `bin/${SEED_DATA}/${each}`))
}

export function holdsSeedData(files: readonly ContractFile[]): boolean {
  return files.some(({ path, bytes }) => bytes > 0 && isWithin(path, `bin/${SEED_DATA}`))
}

async function listEntries(folder: string) {
  const entries = (await ifThere(readdir(folder, { recursive: true, withFileTypes: true }))) ?? []
  return entries.map((entry) => ({ entry, place: join(entry.parentPath, entry.name) }))
}

/**
 * Removes the first content of these data paths from a bin/ that no hash covers. It can be repeated after a crash.
 *
 * @returns false if nothing was left to remove
 */
export async function removeSeedContent(givenBin: string, inner: readonly string[]): Promise<boolean> {
  const bin = (await ifThere(realpath(givenBin))) ?? givenBin
  const top = join(bin, SEED_DATA)
  const isSpent = (place: string) => isSeedContent(`bin${place.slice(bin.length)}`, inner)
  const entries = await listEntries(top)
  const files = entries.filter(({ entry, place }) => !entry.isDirectory() && isSpent(place))
  const sizes = await Promise.all(files.map(async ({ place }) => (await lstat(place)).size))
  if (sizes.every((size) => size === 0)) return false
  const targets = new Set<string | null>()
  for (const { entry, place } of await listEntries(bin)) {
    if (entry.isSymbolicLink() && !isSpent(place)) targets.add(await realpath(place).catch(() => null))
  }
  // Truncating would also empty a hard link in the operator's copy of the directory.
  for (const { place } of files)
    await (targets.has(place) ? replaceFile(place, '', { concurrent: true, mode: 0o644 }) : rm(place))
  const folders = entries.filter(({ entry }) => entry.isDirectory()).map(({ place }) => place)
  for (const folder of [top, ...folders].sort().reverse()) {
    if ((await readdir(folder)).length > 0) continue
    await (targets.has(folder) ? writeFile(join(folder, FOLDER_MARK), '') : rmdir(folder))
  }
  return true
}
