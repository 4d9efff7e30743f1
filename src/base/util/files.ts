/** Small file operations that many parts need. durable-file.ts has the writes that survive a power cut. */
import fs, { type Stats } from 'node:fs'
import { type FileHandle, lchown, lstat, mkdir, readdir, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errorCodeOf, nullOn } from './thrown.ts'
import { makeUniqueDir } from './unique-dir.ts'

/** Runs `use` on a file, a store or an archive, and closes it afterwards. */
export async function withOpen<Resource extends { close(): Promise<void> }, T>(
  opening: Promise<Resource>,
  use: (resource: Resource) => Promise<T>
): Promise<T> {
  const resource = await opening
  try {
    return await use(resource)
  } finally {
    await resource.close()
  }
}

/** Like `withOpen`, for synchronous work on a descriptor. */
export function withFd<T>(fd: number, use: (fd: number) => T): T {
  try {
    return use(fd)
  } finally {
    fs.closeSync(fd)
  }
}

/** Runs `use` in a new directory whose path begins with `prefix`, and removes the directory afterwards. */
export async function withTempDir<T>(prefix: string, use: (dir: string) => Promise<T>): Promise<T> {
  const dir = await makeUniqueDir(prefix)
  return await use(dir).finally(() => removeAll(dir))
}

/**
 * Creates a directory and its missing parents. Use it instead of a recursive `mkdir`, which reports a full disk, an
 * exhausted quota and a read-only file system as ENOENT.
 */
export async function makeDirs(path: string, mode = 0o777): Promise<void> {
  try {
    await mkdir(path, { recursive: true, mode })
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT' || dirname(path) === path) throw error
    await makeDirs(dirname(path), mode)
    // A plain `mkdir` gives the system's own error.
    await mkdir(path, { mode }).catch(async (cause: unknown) => {
      if (errorCodeOf(cause) !== 'EEXIST') throw cause
      // Either another process has made the directory meanwhile, or the path is a link that leads nowhere.
      if (!(await exists(path))) throw error
    })
  }
}

/** Removes a file, or a directory with its content. A missing path is no error. */
export function removeAll(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true })
}

/** True for the errors which prove that a path leads to nothing. Any other error leaves that open. */
export function isAbsence(error: unknown): boolean {
  const code = errorCodeOf(error)
  return code === 'ENOENT' || code === 'ENOTDIR'
}

/** Turns the absence of a path into null, and lets every other error pass. */
export function ifThere<T>(reading: Promise<T>): Promise<T | null> {
  return reading.catch((error: unknown) => {
    if (isAbsence(error)) return null
    throw error
  })
}

/** Throws if the system cannot tell. */
export async function exists(path: string): Promise<boolean> {
  return (await ifThere(stat(path))) !== null
}

/** Returns null if the path cannot be examined, for whatever reason. This suits a search, and never stored data. */
export function statOrNull(path: string): Promise<Stats | null> {
  return stat(path).catch(() => null)
}

/** Like `exists` for a search, to which a path that this process cannot examine is of no use. */
export async function isReachable(path: string): Promise<boolean> {
  return (await statOrNull(path)) !== null
}

export async function isFile(path: string): Promise<boolean> {
  return (await statOrNull(path))?.isFile() === true
}

/** Lists a directory. A missing directory counts as empty. */
export async function listIfThere(dir: string): Promise<string[]> {
  return (await readdir(dir).catch(nullOn('ENOENT'))) ?? []
}

/** Reads up to `length` bytes from `position`. */
export async function readRange(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position)
  return buffer.subarray(0, bytesRead)
}

/** Reads the first `size` bytes of a file in pieces. A shorter file ends the pieces early. */
export async function* readPieces(file: FileHandle, size: number, pieceBytes: number): AsyncGenerator<Buffer> {
  for (let position = 0; position < size;) {
    const piece = await readRange(file, position, Math.min(pieceBytes, size - position))
    if (piece.length === 0) return
    position += piece.length
    yield piece
  }
}

/** Newer versions of Node.js give root's copy to the owner of its source, who could then change it in root's folder. */
export async function takeOverCopy(path: string): Promise<void> {
  if (process.geteuid?.() !== 0) return
  const [copy, folder] = [await lstat(path), await stat(dirname(path))]
  if (folder.uid === 0 && copy.uid !== 0) await lchown(path, 0, folder.gid)
}
