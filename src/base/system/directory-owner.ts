/** Checks that the current user may work on a node's directory, and explains the remedy if not. */

import { constants } from 'node:fs'
import { access, readdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { statOrNull } from '../util/files.ts'
import { Mutex } from '../util/mutex.ts'
import { shellWord } from '../util/shell-word.ts'
import { errorCodeOf } from '../util/thrown.ts'
import { asUser, type User } from './credentials.ts'
import { DirectoryError } from './directory-error.ts'

function belongsTo(dir: string, uid: number | null): DirectoryError {
  const words =
    uid === null
      ? 'belongs to another user: run the command as that user'
      : `belongs to user ${uid}: \`sudo -u '#${uid}' hp-p2p ...\``
  return new DirectoryError('not-reachable', `${resolve(dir)} ${words}`)
}

const ownerOf = async (path: string): Promise<number | null> => (await statOrNull(path))?.uid ?? null

/** Builds the error for a directory that this user may not access. */
export async function closedError(dir: string): Promise<DirectoryError> {
  return belongsTo(dir, (await ownerOf(resolve(dir, 'hist'))) ?? (await ownerOf(dir)))
}

let owners = new Map<string, User>()
const mutex = new Mutex()

/** For a command of root that works on the nodes of several users. */
export function setOwners(byDir: (readonly [string, User])[]): void {
  owners = new Map(byDir.map(([dir, user]) => [resolve(dir), user]))
}

/** After `setOwners`, runs `work` as the directory's owner. Calls take turns, so they must not be nested. */
export function asOwnerOf<T>(dir: string, work: () => Promise<T>): Promise<T> {
  const owner = owners.size === 0 ? undefined : owners.get(resolve(dir))
  if (owner === undefined) return work()
  return mutex.run(() => asUser(owner, work))
}

/** @throws DirectoryError if another user owns the node's files, for example after root has run the node */
export async function checkHistory(dir: string): Promise<void> {
  const hist = resolve(dir, 'hist')
  for (const name of ['.', ...(await readdir(hist).catch(() => []))]) {
    const path = join(hist, name)
    const code = await access(path, constants.R_OK | constants.W_OK).then(() => '', errorCodeOf)
    const uid = code === 'EACCES' ? await ownerOf(path) : null
    if (uid === null || uid === process.getuid?.()) continue
    if ((await ownerOf(resolve(dir))) !== process.getuid?.()) throw await closedError(dir)
    const remedy = `\`sudo chown -R ${process.getuid?.()} ${shellWord(resolve(dir))}\` gives it back`
    throw new DirectoryError('failed', `${path} belongs to user ${uid}, who has run this node since: ${remedy}`)
  }
}

/** Returns true if a node has ever run in the directory. Throws DirectoryError 'not-reachable' if this user has no access. */
export async function hasLedgers(dir: string): Promise<boolean> {
  try {
    await access(resolve(dir, 'hist', 'ledgers'))
    return true
  } catch (error) {
    const code = errorCodeOf(error)
    if (code === 'ENOENT') return false
    throw code === 'EACCES' ? await closedError(dir) : error
  }
}
