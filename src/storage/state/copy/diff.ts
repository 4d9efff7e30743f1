/**
 * Lists the paths at which our state differs from a peer's, to show an operator why results have diverged. It walks the
 * two Merkle trees and fetches only the listings of directories whose hashes differ, never file content.
 */

import type { DifferenceKind, EntrySummary, StateDifference } from '../../../base/model/differences.ts'
import type { Hash } from '../../../base/model/index.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import type { StateError } from '../disk/errors.ts'
import { DEFAULT_LIMITS, type StateLimits } from '../disk/limits.ts'
import { type DirNode, type FileNode, rootOf, sameNode, type TreeNode } from '../tree/tree.ts'
import { type FetchChunks, fetchAll } from './fetcher.ts'
import { fetchTree } from './target-tree.ts'

export interface StateDiff {
  localRoot: Hash
  remoteRoot: Hash
  isEqual: boolean
  /** The first `maxDifferences` differences, in depth-first order. */
  differences: StateDifference[]
  /** The number of differences, including those that are not listed. */
  total: number
  /** The bytes fetched for the comparison, which needs only the listings of differing directories. */
  fetchedBytes: number
}

export interface DiffOptions {
  /** Our state: `store.reader.tree`, `store.scannedTree` or that of `hashState`. */
  local: DirNode
  /** The root of the state to compare with. */
  remote: Hash
  fetchChunks: FetchChunks
  onBadSource?: (source: string, error: StateError) => void
  limits?: Partial<StateLimits>
  /** Default 1,000. */
  maxDifferences?: number
  signal?: AbortSignal
  /** Default 4. */
  parallel?: number
  /** The timeout for one answer. The default is 15 s. */
  timeoutMs?: number
  /** How many times one chunk is requested. The default is 3. */
  attempts?: number
}

/** Bounds the memory for a peer's listings, because no quorum vouches for the root that a single peer names. */
const LISTING_BYTES_MAX = 64 * 1024 * 1024

/**
 * Compares the local state with a root that the sources hold, without writing anything. An abort throws its reason.
 *
 * @throws StateError 'unavailable' if no source has the state, 'bad-chunk' if it is invalid, 'limit' if it is too large
 */
export async function diffState(options: DiffOptions): Promise<StateDiff> {
  const { local, remote, fetchChunks, onBadSource = () => undefined } = options
  const { parallel = 4, timeoutMs = 15_000, attempts = 3, maxDifferences = 1000 } = options
  const signal = options.signal ?? new AbortController().signal
  const localRoot = rootOf(local)
  const result: StateDiff = {
    localRoot,
    remoteRoot: remote,
    isEqual: localRoot === remote,
    differences: [],
    total: 0,
    fetchedBytes: 0
  }
  if (result.isEqual) return result
  const known = new Map<string, DirNode>()
  collectDirs(local, known)
  const tree = await fetchTree({
    root: remote,
    limits: { ...DEFAULT_LIMITS, listingBytes: LISTING_BYTES_MAX, ...options.limits },
    known: { findDir: (size, hash) => known.get(`${size}:${hash}`), findFile: () => undefined },
    shapeOnly: true,
    fetch: (next, accept) =>
      fetchAll({ fetchChunks, onBadSource, parallel, timeoutMs, attempts, signal }, next, (fetched) => {
        for (const { bytes } of fetched) result.fetchedBytes += bytes.length
        return accept(fetched)
      })
  })
  await compareDirs(local, tree, '', new Pacer(), (difference) => {
    if (++result.total <= maxDifferences) result.differences.push(difference)
  })
  return result
}

function collectDirs(dir: DirNode, dirs: Map<string, DirNode>): void {
  dirs.set(`${dir.size}:${dir.hash}`, dir)
  for (const node of dir.children.values()) if (node.kind === 'dir') collectDirs(node, dirs)
}

async function compareDirs(
  local: DirNode,
  remote: DirNode,
  at: string,
  pacer: Pacer,
  report: (difference: StateDifference) => void
): Promise<void> {
  const names = new Set([...local.children.keys(), ...remote.children.keys()])
  for (const name of names) {
    if (pacer.due()) await pacer.pause()
    const here = local.children.get(name)
    const there = remote.children.get(name)
    if (sameNode(here, there)) continue
    const path = at === '' ? name : `${at}/${name}`
    if (here?.kind === 'dir' && there?.kind === 'dir') await compareDirs(here, there, path, pacer, report)
    else report({ path, kind: differenceOf(here, there), local: summaryOf(here), remote: summaryOf(there) })
  }
}

function differenceOf(here: TreeNode | undefined, there: TreeNode | undefined): DifferenceKind {
  if (here === undefined) return 'added'
  if (there === undefined) return 'removed'
  if (here.kind !== there.kind) return 'kind'
  if (here.kind === 'file' && here.hash === (there as FileNode).hash && here.size === (there as FileNode).size) {
    return 'mode'
  }
  return 'changed'
}

function summaryOf(node: TreeNode | undefined): EntrySummary | null {
  if (node === undefined) return null
  if (node.kind === 'dir') return { kind: 'dir', size: node.children.size }
  if (node.kind === 'link') return { kind: 'link', size: Buffer.byteLength(node.target) }
  return { kind: node.executable ? 'executable' : 'file', size: node.size }
}
