/**
 * Probes at the node's start whether the file system can hold every valid state. One that folds case or lacks symlinks,
 * for example, would alter a state that other nodes have agreed on, so the operator is warned.
 */

import fs from 'node:fs'
import path from 'node:path'
import { removeTree } from '../../../base/util/remove-tree.ts'
import { errorCodeOf } from '../../../base/util/thrown.ts'

/** The default file systems of Linux pass all trials. */
export const FILE_SYSTEM_ADVICE =
  process.platform === 'darwin'
    ? 'move the node directory to a volume in the format "APFS (Case-sensitive)", which Disk Utility can add'
    : 'move the node directory to a file system such as ext4, xfs or btrfs, without case folding'

/** These errors say nothing about the features of the file system. */
const INCONCLUSIVE_ERRORS = new Set(['ENOSPC', 'EDQUOT', 'EIO', 'EROFS', 'EACCES', 'EMFILE', 'ENFILE', 'ENOMEM'])

/** Each trial runs in an empty directory. It returns false or throws if the feature is missing. */
const TRIALS: [string, (dir: string) => boolean][] = [
  ['distinguish names that differ by case alone', (dir) => keepsNames(dir, ['name', 'NAME'])],
  ['distinguish names that differ by Unicode normalisation alone', (dir) => keepsNames(dir, ['\u00e9', 'e\u0301'])],
  ['take names of 255 bytes', (dir) => keepsNames(dir, ['n'.repeat(255)])],
  ['take names with any character', (dir) => keepsNames(dir, ['a:b', 'a\\b', 'a?*"<>|', 'a.', 'a ', 'a\n'])],
  ['hold symlinks', keepsLinks],
  ['keep which files are executable', keepsModes]
]

/** Returns the features that the file system lacks. The trials write below `dir`. */
export async function findLacks(dir: string): Promise<string[]> {
  const place = path.join(dir, 'trial')
  const lacks: string[] = []
  for (const [what, attempt] of TRIALS) {
    try {
      await removeTree(place, dir)
      fs.mkdirSync(place)
      if (!attempt(place)) lacks.push(what)
    } catch (error) {
      const errno = errorCodeOf(error)
      if (errno === undefined) throw error
      if (!INCONCLUSIVE_ERRORS.has(errno)) lacks.push(`${what} (${errno})`)
    }
  }
  await removeTree(place, dir)
  return lacks
}

/** Returns a message for the operator, or null if nothing is lacking. */
export function describeLacks(dir: string, lacks: readonly string[]): string | null {
  if (lacks.length === 0) return null
  return `the file system of ${dir} cannot ${lacks.join(', ')}: a state that needs it cannot be kept here`
}

function keepsNames(dir: string, names: readonly string[]): boolean {
  for (const name of names) fs.writeFileSync(path.join(dir, name), '')
  const found = new Set(fs.readdirSync(dir))
  return found.size === names.length && names.every((name) => found.has(name))
}

function keepsLinks(dir: string): boolean {
  const link = path.join(dir, 'link')
  fs.symlinkSync('nowhere', link)
  return fs.readlinkSync(link) === 'nowhere'
}

function keepsModes(dir: string): boolean {
  const file = path.join(dir, 'file')
  fs.writeFileSync(file, '')
  return [0o755, 0o644].every((mode) => {
    fs.chmodSync(file, mode)
    return (fs.lstatSync(file).mode & 0o777) === mode
  })
}
