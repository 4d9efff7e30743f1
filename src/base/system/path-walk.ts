/**
 * Follows a path one name at a time, as the kernel does, and records who could have made it lead elsewhere.
 *
 * Root cannot learn that from `stat` or `realpath`: they hide the links on the way, and between two calls another user
 * may rename any folder of theirs. So each folder is held open, and the next name is looked up in that very folder.
 * Without /proc, it is looked up by its path.
 */
import { closeSync, constants, existsSync, fstatSync, lstatSync, openSync, readlinkSync, type Stats } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf } from '../util/thrown.ts'

/** Stands for the many users who may write to a folder. */
export const MANY_USERS = -1

/** Linux gives up after as many. */
const LINKS_MAX = 40
const STICKY = 0o1000
const DEAD_ENDS = new Set(['ENOENT', 'ENOTDIR', 'ELOOP', 'EACCES', 'ENAMETOOLONG'])

export interface Entry {
  kind: 'folder' | 'link' | 'file'
  /** Has no links. */
  path: string
  /** Leads to this entry until the walk is closed, whatever becomes of the folders above it. */
  pinned: string
  uid: number
  gid: number
  mode: number
  /** The users who can put something else under its name. */
  replacers: number[]
}

export interface Way {
  /** Every folder and link on the way, and its end. */
  passed: Entry[]
  /** The last folder or file that was reached. */
  last: Entry
  /** False if the path leads to nothing. */
  isWhole: boolean
}

/** Returns the users who can add a name to a folder. A user's group is that user's own affair. */
export function writersOf({ uid, gid, mode }: Entry): number[] {
  const isShared = (mode & 0o002) !== 0 || (uid === 0 && gid !== 0 && (mode & 0o020) !== 0)
  return isShared ? [uid, MANY_USERS] : [uid]
}

export const isSticky = ({ mode }: Entry): boolean => (mode & STICKY) !== 0

export class PathWalk {
  readonly #descriptors: number[] = []
  readonly #hasProc = process.platform === 'linux' && existsSync('/proc/self/fd')
  /** In a user namespace, the files of the machine's root show another number. */
  readonly #rootUid = lstatSync('/').uid
  readonly #top = this.#hold('/', '/', null)

  /** Follows an absolute path, or a relative one from the end of `from`, which must be whole. */
  follow(path: string, from?: Way): Way {
    const passed = [...(from?.passed ?? [this.#top])]
    const names = path.split('/')
    let last = from?.last ?? this.#top
    let links = 0
    try {
      for (let name = names.shift(); name !== undefined; name = names.shift()) {
        if (name === '' || name === '.') continue
        if (last.kind !== 'folder') return { passed, last, isWhole: false }
        const entry = this.#lookUp(name, last)
        passed.push(entry)
        if (entry.kind === 'link') {
          if (++links > LINKS_MAX) return { passed, last, isWhole: false }
          const target = readlinkSync(entry.pinned)
          names.unshift(...target.split('/'))
          if (target.startsWith('/')) last = this.#top
        } else last = entry
      }
    } catch (error) {
      if (!DEAD_ENDS.has(errorCodeOf(error) ?? '')) throw error
      return { passed, last, isWhole: false }
    }
    return { passed, last, isWhole: true }
  }

  close(): void {
    for (const fd of this.#descriptors.splice(0)) closeSync(fd)
  }

  [Symbol.dispose](): void {
    this.close()
  }

  #lookUp(name: string, folder: Entry): Entry {
    const [path, pinned] = [join(folder.path, name), `${folder.pinned}/${name}`]
    const stats = lstatSync(pinned)
    return stats.isDirectory() ? this.#hold(path, pinned, folder) : this.#describe(stats, path, pinned, folder)
  }

  #hold(path: string, through: string, folder: Entry | null): Entry {
    // Linux's O_PATH needs no right to list the folder, which root may lack on NFS.
    const access = process.platform === 'linux' ? 0o10000000 : constants.O_RDONLY
    const fd = openSync(through, access | constants.O_DIRECTORY | constants.O_NOFOLLOW)
    this.#descriptors.push(fd)
    return this.#describe(fstatSync(fd), path, this.#hasProc ? `/proc/self/fd/${fd}` : path, folder)
  }

  #describe(stats: Stats, path: string, pinned: string, folder: Entry | null): Entry {
    const kind = stats.isDirectory() ? 'folder' : stats.isSymbolicLink() ? 'link' : 'file'
    const [uid = 0, gid = 0] = [stats.uid, stats.gid].map((id) => (id === this.#rootUid ? 0 : id))
    const replacers = folder === null ? [] : isSticky(folder) ? [folder.uid, uid] : writersOf(folder)
    return { kind, path, pinned, uid, gid, mode: stats.mode, replacers }
  }
}

export async function withWalk<T>(work: (walk: PathWalk) => Promise<T>): Promise<T> {
  const walk = new PathWalk()
  return await work(walk).finally(() => walk.close())
}
