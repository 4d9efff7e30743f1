/** Computes the Merkle root of a directory without a `StateStore` and without any cache. */

import fs from 'node:fs'
import path from 'node:path'
import type { Hash } from '../../../base/model/index.ts'
import { errorCodeOf } from '../../../base/util/thrown.ts'
import { StateError } from '../disk/errors.ts'
import { DEFAULT_LIMITS, type StateLimits } from '../disk/limits.ts'
import { type DirNode, rootOf } from '../tree/tree.ts'
import { Scanner } from './scanner.ts'

export interface HashedState {
  root: Hash
  tree: DirNode
  /** Files, directories and symlinks. */
  entries: number
  /** The total size of all files. */
  bytes: number
}

/**
 * Reads a whole directory, and computes its root as a state. It writes nothing, so it also works beside a running node.
 *
 * @throws StateError 'io' if the directory is unreadable, 'unsupported-entry' for an entry that no state may have,
 * 'changing' if a file is written meanwhile, or 'limit'
 */
export async function hashState(stateDir: string, limits: Partial<StateLimits> = {}): Promise<HashedState> {
  const dir = path.resolve(stateDir)
  try {
    if (!fs.statSync(dir).isDirectory()) throw new StateError('io', `${dir} is not a directory`)
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') throw new StateError('io', `there is no directory ${dir}`, { cause: error })
    throw error
  }
  const scanner = new Scanner({
    dir: fs.realpathSync(dir),
    // Nothing is copied or removed.
    scratchDir: dir,
    limits: { ...DEFAULT_LIMITS, ...limits },
    last: undefined,
    unsupported: 'throw',
    normalise: 'nothing'
  })
  const { node } = await scanner.run()
  return { root: rootOf(node), tree: node, entries: scanner.stats.entries, bytes: scanner.stats.bytes }
}
