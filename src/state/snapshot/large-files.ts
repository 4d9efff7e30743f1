import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { copyFile } from '../disk/copy-file.js'
import { StateError, toStateError } from '../disk/errors.js'
import { syncPath, syncPaths } from '../disk/files.js'
import { Pacer } from '../disk/pacer.js'
import { findTracked, hasSameStat, type TrackedDir, type TrackedFile } from '../scan/tracked.js'
import { type Change, largeChanges } from '../tree/changes.js'

/** Makes durable copies of large changed files, which bypass the journal. Returns the name of each copy by path. */
export async function stageLargeFiles(
  changes: Change[],
  next: TrackedDir,
  sourceDir: string,
  scratchDir: string
): Promise<Map<string, string>> {
  const staged = new Map<string, string>()
  const paths = new Set<string>()
  const pacer = new Pacer()
  try {
    for (const change of largeChanges(changes)) {
      if (pacer.due(8)) await pacer.pause()
      const name = `staged-${randomUUID()}`
      const copy = path.join(scratchDir, name)
      paths.add(copy)
      await copyUnchanged(path.join(sourceDir, change.path), copy, findTracked(next, change.path), change.path)
      staged.set(change.path, name)
    }
    if (staged.size === 0) return staged
    await syncPaths(scratchDir, paths)
    await syncPath(scratchDir)
    return staged
  } catch (error) {
    for (const copy of paths) fs.rmSync(copy, { force: true })
    throw toStateError(error, 'copying changed files of the state')
  }
}

export function changedSinceScan(file: string): StateError {
  return new StateError('changing', `${JSON.stringify(file)} changed after the state was scanned`, { path: file })
}

/** Copies a file, and checks before and afterwards that it has not changed since the scan. */
async function copyUnchanged(source: string, copy: string, seen: TrackedFile | undefined, relative: string) {
  const check = () => {
    const stat = fs.lstatSync(source, { bigint: true, throwIfNoEntry: false })
    if (seen === undefined || stat === undefined || !hasSameStat(seen, stat)) {
      throw changedSinceScan(relative)
    }
  }
  check()
  await copyFile(source, copy)
  check()
}
