/**
 * Detects cheaply whether any of a set of paths may now resolve to another file, by watching every component of each
 * with inotify. The node asks before each execution, to learn whether the mounts of its sandbox are stale. One inotify
 * instance serves the whole process.
 */

import { lstatSync, readlinkSync } from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import { IN, Inotify, isNotifying } from './inotify.ts'

/** A change of mode counts too, because it can close a directory to the node. */
const EVENTS = IN.CREATE | IN.DELETE | IN.MOVED_FROM | IN.MOVED_TO | IN.ATTRIB | IN.ONLYDIR
/** Linux follows no more symlinks in one path. */
const LINKS_MAX = 40
/** Stands for the bytes of a name that are not UTF-8. */
const REPLACEMENT = '\ufffd'

let inotify: Inotify | undefined
let changes = 0
/** The id of each directory's watch, or null if it can have none. */
const ids = new Map<string, number | null>()
/** The watched names in each directory, by the id of its watch. */
const names = new Map<number, Set<string>>()

/**
 * Returns a number that rises whenever a watched path may have changed. All watches end then, so a caller that gets
 * a new number must watch its paths again, and check them afterwards.
 */
export function countPathChanges(): number {
  if (inotify === undefined || names.size === 0) return changes
  let isTouched = false
  const isWhole = inotify.drain((id, _, name) => {
    isTouched ||= name.length === 0 ? names.has(id) : names.get(id)?.has(name.toString()) === true
  })
  if (isWhole && !isTouched) return changes
  for (const id of names.keys()) inotify.remove(id)
  names.clear()
  ids.clear()
  return ++changes
}

/** Watches each name on the way to `path`, through all symlinks. Returns false if a change could go unreported. */
export function watchPath(path: string): boolean {
  try {
    return isAbsolute(path) && follow(path)
  } catch {
    // The user has no instance or watch left, or may not read a directory.
    return false
  }
}

function follow(path: string): boolean {
  const ahead = path.split('/')
  let dir = '/'
  let links = 0
  for (let name = ahead.shift(); name !== undefined; name = ahead.shift()) {
    if (name === '..') dir = dirname(dir)
    if (name === '' || name === '.' || name === '..') continue
    // The watch is added before the lstat, so that no change falls between them.
    if (!watchName(dir, name)) return false
    const place = join(dir, name)
    const entry = lstatSync(place, { throwIfNoEntry: false })
    if (entry?.isDirectory()) dir = place
    else if (!entry?.isSymbolicLink()) return true
    else {
      if (++links > LINKS_MAX) return false
      const target = readlinkSync(place)
      if (isAbsolute(target)) dir = '/'
      ahead.unshift(...target.split('/'))
    }
  }
  return true
}

function watchName(dir: string, name: string): boolean {
  if (!ids.has(dir)) ids.set(dir, watchDirectory(dir))
  const id = ids.get(dir) ?? null
  if (id === null) return false
  names.getOrInsertComputed(id, () => new Set()).add(name)
  return !name.includes(REPLACEMENT)
}

function watchDirectory(dir: string): number | null {
  if (!isNotifying(dir)) return null
  inotify ??= new Inotify(null)
  return inotify.hasExactNames(dir) ? inotify.add(dir, EVENTS) : null
}
