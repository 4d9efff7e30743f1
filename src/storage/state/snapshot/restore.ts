/**
 * Copies content from the snapshot back into the contract's state directory, for a rollback, after a crash, or after a
 * state was copied from peers. state-directory.ts works out which changes are needed.
 */

import { randomUUID } from 'node:crypto'
import fs, { type BigIntStats } from 'node:fs'
import path from 'node:path'
import { copyFile } from '../disk/copy-file.ts'
import { StateError } from '../disk/errors.ts'
import { type BlockReader, type Change, isLargePatch, operationsOf, stagedFile } from '../tree/changes.ts'
import type { Snapshot } from './snapshot.ts'
import { BlockSource } from './source.ts'
import { TreeWriter } from './writer.ts'

/** Files that are restored at the same time. */
const RESTORE_PARALLEL = 3

/** A large file's stat data just before and after its blocks were restored. */
export interface PatchedFile {
  name: string
  before: BigIntStats
  after: BigIntStats
}

/**
 * Applies `changes` to the state directory. Content comes from the snapshot, and every block is verified.
 *
 * @param prepared verified files that are moved into place instead, by the path that each is for
 */
export async function restoreChanges(
  snapshot: Snapshot,
  stateDir: string,
  changes: readonly Change[],
  prepared: { dir: string; files: ReadonlyMap<string, string> }
): Promise<PatchedFile[]> {
  const writer = new TreeWriter({ dir: stateDir, scratchDir: snapshot.scratchDir, fetchedDir: prepared.dir })
  const toWrite: Change[] = []
  for (const change of changes) {
    const file = change.kind === 'file' && change.base === undefined ? prepared.files.get(change.path) : undefined
    if (change.kind !== 'file') await writer.apply(change)
    else if (file === undefined) toWrite.push(change)
    else await writer.apply(stagedFile(change, file))
  }
  // Files are restored in parallel, because each mostly waits for the disk.
  const files = toWrite.values()
  const results = await Promise.allSettled(
    Array.from({ length: RESTORE_PARALLEL }, () => restoreFiles(snapshot, stateDir, files))
  )
  const failed = results.find((result) => result.status === 'rejected')
  if (failed !== undefined) throw failed.reason
  return results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
}

/** Applies the part of `changes` that shortens files. */
export async function cutGrownFiles(snapshot: Snapshot, stateDir: string, changes: readonly Change[]): Promise<void> {
  const writer = new TreeWriter({ dir: stateDir, scratchDir: snapshot.scratchDir })
  try {
    for (const change of changes) {
      if (change.kind !== 'file' || change.node.size >= (change.base?.size ?? 0)) continue
      const { size, executable } = change.node
      await writer.apply({ kind: 'file', path: change.path, executable, size, base: 'patch' })
    }
  } finally {
    writer.close()
  }
}

/** Turns a state directory that equals the snapshot into the preserved result. The caller must verify the outcome. */
export async function restorePreserved(snapshot: Snapshot, stateDir: string): Promise<void> {
  const { scratchDir } = snapshot
  const writer = new TreeWriter({ dir: stateDir, scratchDir })
  try {
    for await (const operation of snapshot.preservedOperations()) {
      if (operation.kind === 'file' && operation.staged !== undefined) {
        // The commit still needs the prepared file.
        const prepared = path.join(scratchDir, operation.staged)
        operation.staged = `restored-${randomUUID()}`
        if (fs.lstatSync(prepared, { throwIfNoEntry: false }) !== undefined)
          await copyFile(prepared, path.join(scratchDir, operation.staged))
      }
      await writer.apply(operation)
    }
  } finally {
    writer.close()
  }
}

async function restoreFiles(snapshot: Snapshot, stateDir: string, changes: Iterator<Change>): Promise<PatchedFile[]> {
  const { dir, scratchDir } = snapshot
  const source = new BlockSource(dir)
  const writer = new TreeWriter({ dir: stateDir, scratchDir })
  const readBlock: BlockReader = async (file, node, index) => {
    const block = await source.read(file, node, index)
    if (block !== undefined) return block
    snapshot.suspect(file)
    const message = `the last agreed state is damaged at ${JSON.stringify(file)}`
    throw new StateError('snapshot-damaged', message, { path: file })
  }
  const patched: PatchedFile[] = []
  try {
    for (let next = changes.next(); next.done !== true; next = changes.next()) {
      const name = next.value.path
      const stat = () => fs.lstatSync(`${stateDir}/${name}`, { bigint: true, throwIfNoEntry: false })
      const before = isLargePatch(next.value) ? stat() : undefined
      for await (const operation of operationsOf(next.value, readBlock, undefined)) await writer.apply(operation)
      const after = before && stat()
      if (before && after) patched.push({ name, before, after })
    }
    return patched
  } finally {
    writer.close()
    source.close()
  }
}
