/**
 * Finds out how much memory this process may use, from which the contract's default limit is derived. In a container
 * that is the cgroup's limit, which `os.totalmem` does not report.
 */

import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { dirname, join } from 'node:path'
import { type CgroupFiles, findOwnCgroup } from '../base/util/own-cgroups.ts'
import { orElse } from '../base/util/thrown.ts'

/** The file with the memory limit, for cgroup v2 and for v1's controller. See cgroups(7). */
const LIMIT_FILES = { '': 'memory.max', memory: 'memory.limit_in_bytes' }

/** Returns the machine's memory in bytes, or the lowest limit of this process's cgroup and its ancestors. */
export function readMemoryBytes(files: CgroupFiles = {}): number {
  const bounds = Object.entries(LIMIT_FILES).flatMap(([controller, file]) => {
    const own = findOwnCgroup(controller, files)
    return own === null ? [] : foldersUp(own).map((folder) => readLimit(join(folder, file)))
  })
  // Both "max" and a missing file mean that there is no limit.
  return Math.min(totalmem(), ...bounds.filter((bytes) => bytes > 0))
}

const readLimit = (path: string): number => orElse(() => Number.parseInt(readFileSync(path, 'latin1'), 10), 0)

/** Returns the folders of a cgroup and of its visible ancestors. */
function foldersUp({ group, mount, root }: Record<'group' | 'mount' | 'root', string>): string[] {
  // A container may have its own cgroup at the root of the mount, while the path is still the host's.
  const isInside = root === '/' || group === root || group.startsWith(`${root}/`)
  const folders = [join(mount, isInside && root !== '/' ? group.slice(root.length) : group)]
  for (let next = folders[0] as string; next.length > mount.length; next = dirname(next)) folders.push(dirname(next))
  return folders
}
