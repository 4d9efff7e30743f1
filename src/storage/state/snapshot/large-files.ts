/**
 * Large new or rewritten files would be written twice if they went through the journal. They are instead copied to the
 * scratch directory and synced ("staged" or "prepared"), and the journal records only a rename. This file also checks
 * that nothing has changed between the scan and the commit.
 */

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { Pacer } from '../../../base/util/pacer.ts'
import { copyFile } from '../disk/copy-file.ts'
import { isNotAFile, StateError, toStateError } from '../disk/errors.ts'
import { syncPath, syncPaths } from '../disk/files.ts'
import { hashFile } from '../scan/hash-file.ts'
import { findTracked, hasSameStat, type TrackedDir, type TrackedFile } from '../scan/tracked.ts'
import { type Change, largeChanges } from '../tree/changes.ts'
import { sameNode } from '../tree/tree.ts'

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

/** Throws StateError 'changing' if one of the changed files no longer holds what the scan found. */
export async function checkAsScanned(changes: readonly Change[], scanned: TrackedDir, dir: string): Promise<void> {
  const pacer = new Pacer()
  for (const change of changes) {
    if (pacer.due()) await pacer.pause()
    if (change.kind !== 'file') continue
    const file = `${dir}/${change.path}`
    const seen = findTracked(scanned, change.path)
    try {
      if (seen !== undefined && hasSameStat(seen, fs.lstatSync(file, { bigint: true }))) continue
      if (sameNode(change.node, (await hashFile(file, change.path, pacer)).node)) continue
    } catch (error) {
      if (!isNotAFile(error)) throw error
    }
    throw changedSinceScan(change.path)
  }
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
