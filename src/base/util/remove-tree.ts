/** Removes trees that a contract controls, where any entry may be a symlink, lack permissions, or be nested too deep for one path. */

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { Pacer } from './pacer.ts'
import { errorCodeOf } from './thrown.ts'

/** A directory with a longer path is moved before it is emptied. PATH_MAX is 4096 on Linux, and 1024 on macOS. */
const PATH_SAFE_BYTES = process.platform === 'linux' ? 3500 : 700

type AnyPath = string | Buffer

function childPath(dir: AnyPath, name: Buffer): Buffer {
  return Buffer.concat([Buffer.from(dir), Buffer.from('/'), name])
}

function unlinkEntry(file: AnyPath): void {
  try {
    fs.unlinkSync(file)
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT') throw error
  }
}

/**
 * Removes an entry of any kind and depth, if it exists, and never follows a symlink. Directories whose paths are too
 * long for the system are first moved to `scratchDir`.
 */
export async function removeTree(target: AnyPath, scratchDir: string): Promise<void> {
  const pacer = new Pacer()
  const stack: { dir: AnyPath; names: Buffer[] }[] = []
  const enter = (entry: AnyPath): void => {
    const stat = fs.lstatSync(entry, { throwIfNoEntry: false })
    if (stat === undefined) return
    if (!stat.isDirectory()) {
      unlinkEntry(entry)
      return
    }
    // A program may have taken away its owner's right to list, enter or change it.
    if ((stat.mode & 0o700) !== 0o700) fs.chmodSync(entry, 0o700)
    let dir = entry
    if (Buffer.byteLength(dir) > PATH_SAFE_BYTES) {
      dir = path.join(scratchDir, `deep-${randomUUID()}`)
      fs.renameSync(entry, dir)
    }
    stack.push({ dir, names: fs.readdirSync(dir, 'buffer') })
  }
  enter(target)
  while (stack.length > 0) {
    if (pacer.due()) await pacer.pause()
    const top = stack[stack.length - 1]!
    const name = top.names.pop()
    if (name !== undefined) {
      enter(childPath(top.dir, name))
      continue
    }
    stack.pop()
    fs.rmdirSync(top.dir)
  }
}
