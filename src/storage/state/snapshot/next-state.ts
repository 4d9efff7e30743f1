/**
 * Describes the two sources of the snapshot's next state, a scan of the state directory or a copy from peers, and
 * supplies the content of a scanned state's changes to the journal.
 */

import fs from 'node:fs'
import path from 'node:path'
import type { KnownChange } from '../scan/own-writes.ts'
import type { TrackedDir } from '../scan/tracked.ts'
import type { BlockReader, Change } from '../tree/changes.ts'
import type { DirNode } from '../tree/tree.ts'
import { type Content, findOwnParts } from './changed-bytes.ts'
import { changedSinceScan, stageLargeFiles } from './large-files.ts'
import type { BlockSource } from './source.ts'

/** How a state that was copied becomes the snapshot. */
export interface InstallPlan {
  /** The snapshot's tree when the changes were planned. */
  from: DirNode
  changes: readonly Change[]
  /** Maps the path of a large change to its prepared file, by the name that the journal uses. */
  staged: ReadonlyMap<string, string>
  /** Maps the path of a file that the state directory lacks to a second prepared file for that directory. */
  duplicates: ReadonlyMap<string, string>
  /** Reads the content of changes without a prepared file. */
  readBlock: BlockReader
}

/** A state that a scan has found in `dir`. */
export interface Scanned {
  tracked: TrackedDir
  dir: string
  /** Reads that directory. It outlasts the ledger, because a new buffer for each would force garbage collections. */
  source: BlockSource
  known: ReadonlyMap<string, KnownChange> | undefined
}

/** Gives `use` the content of the changes that lead to a scanned state. If it fails, the prepared files are removed. */
export async function withContent<T>(
  next: Scanned,
  changes: Change[],
  scratchDir: string,
  use: (content: Content) => Promise<T>
): Promise<T> {
  const parts = findOwnParts(changes, next.known)
  const others = changes.filter((change) => !parts.has(change.path))
  const staged = await stageLargeFiles(others, next.tracked, next.dir, scratchDir)
  const { source } = next
  const readBlock: BlockReader = async (file, node, index) => {
    const block = await source.read(file, node, index)
    if (block === undefined) throw changedSinceScan(file)
    return block
  }
  try {
    return await use({ staged, parts, readBlock })
  } catch (error) {
    for (const name of staged.values()) fs.rmSync(path.join(scratchDir, name), { force: true })
    throw error
  } finally {
    source.close()
  }
}
