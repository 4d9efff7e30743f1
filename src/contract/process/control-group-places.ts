/**
 * Finds the directories of the cgroup file system (v1 or v2) in which this node may create a control group for its
 * contract. With cgroup v2 this may first move the node into a subgroup, as the kernel requires.
 */

import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { BoundLibc } from '../../base/system/libc.ts'
import { type CgroupFiles, findOwnCgroup } from '../../base/util/own-cgroups.ts'
import { errorCodeOf, orElse } from '../../base/util/thrown.ts'
import { withSpareDescriptor } from './spare-descriptor.ts'

export interface Place {
  version: 1 | 2
  /** Directories to make a group in; the first counts tasks. */
  parents: string[]
}

/** With cgroup v2 the node moves into this subgroup, beside its contract's group. */
const NODE_GROUP = 'node'
/** The controllers to enable for the contract's group. Only `pids` is required, and it must come last. */
const CONTROLLERS = ['cpu', 'memory', 'pids']

/**
 * Lists where a group could be created, best first. Every place lies below the group in which the node started, so the
 * limits of its systemd unit or container cover the contract too.
 */
export function findPlaces(libc: BoundLibc, files: CgroupFiles): Place[] {
  if (process.platform !== 'linux') return []
  const places: Place[] = []
  const unified = findOwnCgroup('', files)
  const parent = unified && findUnifiedParent(libc, unified.mount, unified.group)
  if (parent !== null) places.push({ version: 2, parents: [parent] })
  const dirOf = (controller: string): string[] => {
    const own = findOwnCgroup(controller, files)
    return own === null ? [] : [join(own.mount, own.group)]
  }
  const pids = dirOf('pids')
  if (pids.length > 0) places.push({ version: 1, parents: [...new Set([...pids, ...dirOf('cpu')])] })
  return places
}

/** Returns the non-empty lines of a file, or none if it cannot be read. */
export function readLines(path: string): string[] {
  const text = orElse(() => withSpareDescriptor(() => readFileSync(path, 'latin1')), '')
  return text.split('\n').filter((line) => line !== '')
}

/** True when the directory is there afterwards. */
export function makeDir(path: string): boolean {
  try {
    mkdirSync(path, { recursive: false, mode: 0o755 })
    return true
  } catch (error) {
    return errorCodeOf(error) === 'EEXIST' && statSync(path).isDirectory()
  }
}

/** Finds the cgroup v2 parent for the contract's group. Under systemd, only a group with `Delegate=` may be changed. */
function findUnifiedParent(libc: BoundLibc, mount: string, own: string): string | null {
  const above = dirname(own)
  // The node may already be in a subgroup, through `DelegateSubgroup=` or an earlier call.
  const isInSubgroup = !/\.(service|scope|slice)$/.test(basename(own)) && isGiven(libc, mount, above)
  const dir = join(mount, isInSubgroup ? above : own)
  // Only the root group may hold both processes and subgroups.
  if (own === '/' && readLines(join(dir, 'cgroup.subtree_control')).join(' ').split(' ').includes('pids')) return dir
  return (isInSubgroup || isGiven(libc, mount, own)) && handOn(dir) ? dir : null
}

/** Whether the group was delegated to this process. */
function isGiven({ readAttribute }: BoundLibc, mount: string, path: string): boolean {
  const dir = join(mount, path)
  const isMarked = ['user.delegate', 'trusted.delegate'].some((name) => readAttribute?.(dir, name) === '1')
  if (isMarked) return true
  // Before version 251, only root can read systemd's mark. Ownership shows delegation too, except in a user's own
  // systemd.
  const uid = process.getuid?.() ?? 0
  return uid !== 0 && !path.includes('/user@') && statSync(dir, { throwIfNoEntry: false })?.uid === uid
}

/** Enables controllers for subgroups. The kernel requires a group without processes for that, so they move first. */
function handOn(dir: string): boolean {
  const node = join(dir, NODE_GROUP)
  if (!makeDir(node)) return false
  for (const pid of readLines(join(dir, 'cgroup.procs'))) tryWrite(join(node, 'cgroup.procs'), pid)
  return CONTROLLERS.map((name) => tryWrite(join(dir, 'cgroup.subtree_control'), `+${name}`)).at(-1) === true
}

export function tryWrite(path: string, text: string): boolean {
  try {
    writeFileSync(path, text)
    return true
  } catch {
    return false
  }
}
