/**
 * File system operations on a program's bin/ folder: listing and hashing its files, comparing them with a manifest, and
 * copying them. A program may have tens of thousands of small files, so these functions work on several files
 * concurrently, and yield to the event loop regularly.
 */

import fs, { constants } from 'node:fs'
import { copyFile, lstat, open, readdir } from 'node:fs/promises'
import { dirname, join, posix } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { createHasher } from '../../base/crypto/index.ts'
import { readAtSync } from '../../base/util/file-io.ts'
import { ifThere, readRange, takeOverCopy, withFd, withOpen } from '../../base/util/files.ts'
import { Pacer } from '../../base/util/pacer.ts'
import { OPEN_READ } from '../../storage/state/index.ts'
import { byPath, type ContractFile, linkEntry, PIECE_BYTES, targetOf } from './manifest.ts'

/** Thousands of small files would otherwise wait for the thread pool one call at a time. */
const CONCURRENT_FILES = 8
/** Up to this size a file is read synchronously, which costs a fraction of the calls through the thread pool. */
const SMALL_BYTES = 64 * 1024

/**
 * Runs `work` on the items with bounded concurrency. After a failure no further item is started, and the first error is
 * thrown once the running ones have finished.
 */
export async function forEachFile<T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> {
  let next = 0
  const errors: unknown[] = []
  const pacer = new Pacer()
  const run = async (): Promise<void> => {
    while (next < items.length && errors.length === 0) {
      await work(items[next++] as T).catch((error: unknown) => errors.push(error))
      if (pacer.due(CONCURRENT_FILES)) await pacer.pause()
    }
  }
  await Promise.all(Array.from({ length: Math.min(CONCURRENT_FILES, items.length) }, run))
  if (errors.length > 0) throw errors[0]
}

/** Reads up to `length` bytes from `offset` of a file that is no link. */
export async function readPart(place: string, offset: number, length: number): Promise<Buffer> {
  if (length > SMALL_BYTES) return await withOpen(open(place, OPEN_READ), (file) => readRange(file, offset, length))
  const buffer = Buffer.alloc(length)
  return withFd(fs.openSync(place, OPEN_READ), (fd) => buffer.subarray(0, readAtSync(fd, buffer, offset)))
}

/** Returns the manifest entry for the file at `place` on this machine, whose path in the program is `path`. */
export async function describeFile(path: string, place: string): Promise<ContractFile> {
  const { size, mode } = fs.statSync(place)
  const hasher = createHasher()
  for (let offset = 0; offset < size; offset += PIECE_BYTES)
    hasher.update(await readPart(place, offset, Math.min(PIECE_BYTES, size - offset)))
  return { path, bytes: size, executable: (mode & 0o111) !== 0, hash: hasher.digest().toString('hex') }
}

/** The paths below a folder, relative to it. A folder comes before what it holds. */
export interface Found {
  folders: string[]
  files: string[]
  links: string[]
}

/** Follows no link, and leaves out special files. */
export async function listBelow(root: string): Promise<Found> {
  const found: Found = { folders: [], files: [], links: [] }
  for (let level = ['']; level.length > 0;) {
    const known = found.folders.length
    await forEachFile(level, async (folder) => {
      for (const entry of await readdir(join(root, folder), { withFileTypes: true })) {
        const path = join(folder, entry.name)
        if (entry.isDirectory()) found.folders.push(path)
        else if (entry.isFile()) found.files.push(path)
        else if (entry.isSymbolicLink()) found.links.push(path)
      }
    })
    level = found.folders.slice(known)
  }
  return found
}

/** Describes the bin/ below `root` as it is. Nothing is left out, and no link is followed, not even bin/ itself. */
export async function describeFiles(root: string): Promise<ContractFile[]> {
  const bin = join(root, 'bin')
  if ((await ifThere(lstat(bin)))?.isDirectory() !== true) return []
  const found = await listBelow(bin)
  const files: ContractFile[] = []
  await forEachFile(found.links, async (name) => {
    const path = `bin/${name}`
    const target = fs.readlinkSync(join(bin, name))
    const link = posix.join(dirname(path), target)
    files.push(linkEntry(path, target === targetOf(path, link) ? link : target))
  })
  await forEachFile(found.files, async (name) => files.push(await describeFile(`bin/${name}`, join(bin, name))))
  return files.sort(byPath)
}

/** True if the bin/ below `root` has exactly these files. */
export async function holds(root: string, { files }: { files: ContractFile[] }): Promise<boolean> {
  return isDeepStrictEqual(await describeFiles(root), files)
}

/** Makes the folders and links of a program below `root`, and returns the files that are still to be written. */
export async function writeOutline(files: readonly ContractFile[], root: string): Promise<ContractFile[]> {
  const folders = [...new Set(files.map(({ path }) => dirname(path)))]
  await forEachFile(folders, async (folder) => fs.mkdirSync(join(root, folder), { recursive: true }))
  // Links come after all folders. Where names fold case, a folder could otherwise be made through a link.
  await forEachFile(files, async ({ path, link }) => link && fs.symlinkSync(targetOf(path, link), join(root, path)))
  return files.filter(({ link }) => link === undefined)
}

/** Writes a program into the empty bin/ below `root`. The caller checks the result, because a source may have changed. */
export async function copyFiles(
  files: readonly ContractFile[],
  sourceOf: (path: string) => string,
  root: string
): Promise<void> {
  await forEachFile(await writeOutline(files, root), async ({ path, executable }) => {
    await copyFile(sourceOf(path), join(root, path), constants.COPYFILE_FICLONE)
    await takeOverCopy(join(root, path))
    fs.chmodSync(join(root, path), executable ? 0o755 : 0o644)
  })
}
