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
import { systemError } from './libc/binding.ts'
import { openLibrary } from './libc.ts'

export interface User {
  uid: number
  gid: number
  /** All groups of the user, as a login or systemd would set them. */
  groups?: number[]
}

export const ROOT: User = { uid: 0, gid: 0 }

const PR_SET_KEEPCAPS = 8
const CAP_NET_BIND_SERVICE = 10
/** _LINUX_CAPABILITY_VERSION_3 */
const CAPABILITY_VERSION = 0x2008_0522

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

/**
 * Gives up the way back to root, as a process should that serves the network. Root itself stays root.
 *
 * @param keepsLowPorts on Linux, this thread may still open ports below 1024. No program that it starts inherits that.
 */
export function giveUpRoot({ keepsLowPorts = false } = {}): void {
  if (!hasLeftRoot()) return
  const { uid, gid } = current
  const c = keepsLowPorts && process.platform === 'linux' ? openLibrary() : null
  const prctl = c?.func('int prctl(int option, unsigned long value, unsigned long, unsigned long, unsigned long)')
  prctl?.(PR_SET_KEEPCAPS, 1, 0, 0, 0)
  setIds('setresgid', gid, gid)
  setIds('setresuid', uid, uid)
  current = ROOT
  if (c === null) return
  prctl?.(PR_SET_KEEPCAPS, 0, 0, 0, 0)
  const capset = c.func('int capset(uint32_t *header, uint32_t *sets)')
  // The effective, the permitted and the inheritable set, and then their upper halves.
  const keepOnly = (mask: number) =>
    capset(Uint32Array.of(CAPABILITY_VERSION, 0), Uint32Array.of(mask, mask, 0, 0, 0, 0)) === 0
  // Root in a container may lack that capability. The check of the ports then names the remedy.
  if (!keepOnly(1 << CAP_NET_BIND_SERVICE) && !keepOnly(0)) throw systemError('capset', c.errno())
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
