/**
 * Lets a process of root act as another user, and return. Root then never has to follow a path that the other user
 * controls, and leaves no files of its own there.
 *
 * The real and the effective user both change, and root stays only as the saved user. execve(2) overwrites that, so no
 * child can become root again. `process.seteuid` would leave root as every child's real user.
 *
 * The change holds for all threads: no file operation may be under way while the user changes.
 */
import { constants } from 'node:os'
import { systemError } from './libc/binding.js'
import { openLibrary } from './libc.js'

export interface User {
  uid: number
  gid: number
  /** All groups of the user, as a login or systemd would set them. */
  groups?: number[]
}

export const ROOT: User = { uid: 0, gid: 0 }

const IS_STARTED_BY_ROOT = process.getuid?.() === 0

let current = ROOT

/** True while a process of root acts as another user. */
export const hasLeftRoot = (): boolean => current.uid !== 0

/** Like `hasLeftRoot`, but it stays true after `giveUpRoot`. */
export const wasRoot = (): boolean => IS_STARTED_BY_ROOT && process.getuid?.() !== 0

/** The user that a process of root acts as. */
export const currentUser = (): User => current

function setIds(call: 'setresuid' | 'setresgid', id: number, saved = 0): void {
  const c = openLibrary()
  if (c === null) throw systemError(call, constants.errno.ENOSYS)
  if (c.func(`int ${call}(uint32_t real, uint32_t effective, uint32_t saved)`)(id, id, saved) !== 0)
    throw systemError(call, c.errno())
}

/** Throws a system error unless this process was started by root. */
export function becomeUser({ uid, gid, groups = [gid] }: User): void {
  setIds('setresuid', 0)
  process.setgroups?.(groups)
  setIds('setresgid', gid)
  setIds('setresuid', uid)
  current = { uid, gid, groups }
}

/** Gives up the way back to root, as a process should that serves the network. Root itself stays root. */
export function giveUpRoot(): void {
  if (!hasLeftRoot()) return
  const { uid, gid } = current
  setIds('setresgid', gid, gid)
  setIds('setresuid', uid, uid)
  current = ROOT
}

/** Runs `work` as `user`. Calls may be nested, but must not overlap otherwise. */
export async function asUser<T>(user: User, work: () => Promise<T>): Promise<T> {
  const before = current
  // Root in a container may lack the right to change anything about its user.
  if (user.uid === 0 && !hasLeftRoot() && process.getuid?.() === 0)
    return await work().finally(() => hasLeftRoot() && becomeUser(ROOT))
  try {
    becomeUser(user)
    return await work()
  } finally {
    becomeUser(before)
  }
}
