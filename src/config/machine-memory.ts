/**
 * Finds out how much memory this process may use, from which the contract's default limit is derived. In a container
 * that is the cgroup's limit, which `os.totalmem` does not report.
 */

import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { dirname, join } from 'node:path'
import { orElse } from '../base/util/thrown.js'

/** The file system type and the memory limit file of each cgroup version. See cgroups(7). */
const HIERARCHIES = [
  { type: 'cgroup2', controller: '', file: 'memory.max' },
  { type: 'cgroup', controller: 'memory', file: 'memory.limit_in_bytes' }
]

export interface MemoryPaths {
  /** The process's cgroups are listed in /proc/self/cgroup. */
  ownPath?: string
  /** The mounts are listed in /proc/self/mountinfo. */
  mountsPath?: string
}

/** Returns the machine's memory in bytes, or the lowest limit of this process's cgroup and its ancestors. */
export function readMemoryBytes({
  ownPath = '/proc/self/cgroup',
  mountsPath = '/proc/self/mountinfo'
}: MemoryPaths = {}): number {
  const groups = readLines(ownPath).map((line) => /^\d+:([^:]*):(\/.*)$/.exec(line))
  const mounts = readLines(mountsPath).map(parseMount)
  const bounds = HIERARCHIES.flatMap(({ type, controller, file }) => {
    const group = groups.find((match) => match?.[1]?.split(',').includes(controller))?.[2]
    const mount = mounts.find(
      (found) => found.type === type && (controller === '' || found.options.includes(controller))
    )
    if (group === undefined || mount === undefined) return []
    return foldersUp(mount, group).map((folder) => Number.parseInt(readLines(join(folder, file))[0] ?? '', 10))
  })
  // Both "max" and a missing file mean that there is no limit.
  return Math.min(totalmem(), ...bounds.filter((bytes) => bytes > 0))
}

interface Mount {
  type: string
  options: string[]
  /** The cgroup at the root of the mount. */
  root: string
  path: string
}

/** The fields of a line are described in proc(5). */
function parseMount(line: string): Mount {
  const [before = '', after = ''] = line.split(' - ')
  const [, , , root = '', path = ''] = before.split(' ')
  const [type = '', , options = ''] = after.split(' ')
  return { type, options: options.split(','), root, path }
}

/** Returns the folders of a cgroup and of its visible ancestors. */
function foldersUp({ root, path }: Mount, group: string): string[] {
  // A container may have its own cgroup at the root of the mount, while the path is still the host's.
  const isInside = root === '/' || group === root || group.startsWith(`${root}/`)
  const folders = [join(path, isInside && root !== '/' ? group.slice(root.length) : group)]
  for (let next = folders[0] as string; next.length > path.length; next = dirname(next)) folders.push(dirname(next))
  return folders
}

function readLines(path: string): string[] {
  return orElse(() => readFileSync(path, 'latin1').split('\n'), [])
}
