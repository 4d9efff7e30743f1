/** Finds the control groups of this process. cgroups(7) and proc(5) describe the two files that list them. */
import { readFileSync } from 'node:fs'
import { orElse } from './thrown.ts'

export interface CgroupFiles {
  ownPath?: string
  mountsPath?: string
}

/**
 * Returns the path of this process's group, where its hierarchy is mounted, and the group at the root of that mount.
 *
 * @param controller of cgroup v1, or '' for v2
 */
export function findOwnCgroup(controller: string, files: CgroupFiles) {
  const { ownPath = '/proc/self/cgroup', mountsPath = '/proc/self/mountinfo' } = files
  const groups = readLines(ownPath).map((line) => /^\d+:([^:]*):(\/.*)$/.exec(line))
  const group = groups.find((match) => match?.[1]?.split(',').includes(controller))?.[2]
  if (group === undefined) return null
  for (const line of readLines(mountsPath)) {
    const [[, , , root = '', mount = ''] = [], [type, , options = ''] = []] = line
      .split(' - ')
      .map((part) => part.split(' '))
    if (controller === '' ? type === 'cgroup2' : type === 'cgroup' && options.split(',').includes(controller))
      return { group, mount, root }
  }
  return null
}

const readLines = (path: string): string[] => orElse(() => readFileSync(path, 'latin1').split('\n'), [])
