/**
 * Under sudo, a command works as the node's owner, and returns to root only for the files that the operator names. Root
 * reaches those through a walk, because they too may lie where another user can put a link.
 */
import { constants } from 'node:fs'
import { access, type FileHandle, lstat, open, realpath, stat } from 'node:fs/promises'
import { basename, dirname, resolve } from 'node:path'
import { asUser, currentUser, hasLeftRoot, ROOT, type User } from '../../base/system/credentials.ts'
import { withWalk } from '../../base/system/path-walk.ts'
import { ifThere } from '../../base/util/files.ts'
import type { Send } from '../../base/util/send.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { CliError } from '../errors.ts'
import { untilSignal } from '../operator/long-task.ts'
import { isHidden, isServiceDir } from '../service/places.ts'
import { findCaller, isFixed, refuseForeignLinks } from './owners.ts'

function openAsRoot(path: string): Promise<FileHandle> {
  return withWalk(async (walk) => {
    const way = walk.follow(resolve(path))
    // This includes /dev/fd/N of a pipe, which only the kernel can follow.
    if (isFixed(way)) return await open(path)
    if (!way.isWhole) throw Object.assign(new Error(`there is no file ${path}`), { code: 'ENOENT' })
    refuseForeignLinks(way, way.last.uid)
    return await open(way.last.pinned, way.last.kind === 'file' ? constants.O_RDONLY | constants.O_NOFOLLOW : 'r')
  })
}

export function openOperatorFile(path: string): Promise<FileHandle> {
  return open(path).catch((error: unknown) => {
    if (!hasLeftRoot() || errorCodeOf(error) !== 'EACCES') throw error
    return asUser(ROOT, () => openAsRoot(path))
  })
}

/** True if root has become a node's owner, and the node cannot write into `folder`, or sees another one under that name. */
export async function isBeyondNode(folder: string, nodeDir: string): Promise<boolean> {
  if (!hasLeftRoot()) return false
  try {
    const real = await ifThere(realpath(folder))
    if (real === null) return await isBeyondNode(dirname(folder), nodeDir)
    await access(real, constants.W_OK)
    return isServiceDir(nodeDir) && isHidden(real)
  } catch {
    return true
  }
}

/** For a folder in which a contract runs. Root cannot step in there, because the node's owner chooses that contract. */
export async function requireOpenToOwner(folder: string, use: 'read' | 'write to'): Promise<void> {
  if (!hasLeftRoot()) return
  await ifThere(access(folder, use === 'read' ? constants.R_OK : constants.W_OK)).catch(() => {
    throw new CliError(`the node's account cannot ${use} ${folder}: name a folder that is open to it, as in /tmp`)
  })
}

export function requireNewFile(path: string): Promise<void> {
  return asUser(ROOT, async () => {
    if ((await ifThere(lstat(path))) !== null) throw new CliError(`${path} already exists: choose another name`)
    if (!(await ifThere(stat(dirname(path))))?.isDirectory()) throw new CliError(`there is no folder ${dirname(path)}`)
  })
}

/**
 * Writes a file for the user who has called sudo. Root opens it, and `fill` runs as the node's owner, who thus chooses
 * only its bytes.
 *
 * @param target lies in a folder that a walk holds open
 */
export async function writeForCaller<T>(
  target: string,
  { nodeDir, nodeOwner }: { nodeDir: string; nodeOwner: User },
  fill: (send: Send) => Promise<T>
): Promise<T & { path: string; bytes: number }> {
  const { writeNewFile } = await import('../../operator/backup/new-file.ts')
  return await writeNewFile(target, { nodeDir, owner: findCaller() }, (send) => asUser(nodeOwner, () => fill(send)))
}

/** Gives a folder that a walk holds open its own name in an error. */
export const showFolder =
  (held: string, folder: string) =>
  (error: unknown): never => {
    if (error instanceof Error) error.message = error.message.replaceAll(held, () => folder)
    throw error
  }

/** Call this as the node's owner. */
export function saveOperatorFile<T>(
  path: string,
  nodeDir: string,
  write: (send: Send, signal: AbortSignal) => Promise<T>
): Promise<T> {
  const node = { nodeDir, nodeOwner: currentUser() }
  return asUser(ROOT, () =>
    withWalk(async (walk) => {
      const way = walk.follow(dirname(path))
      if (!way.isWhole || way.last.kind !== 'folder') throw new CliError(`there is no folder ${dirname(path)}`)
      refuseForeignLinks(way, way.last.uid)
      const target = `${way.last.pinned}/${basename(path)}`
      const saving = untilSignal((signal) => writeForCaller(target, node, (send) => write(send, signal)))
      return { ...(await saving.catch(showFolder(way.last.pinned, dirname(path)))), path }
    })
  )
}
