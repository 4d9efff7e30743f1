/**
 * The scan cache: a directory's Merkle tree, together with the stat data that each file had when it was hashed. A scan
 * skips a file whose stat data are unchanged.
 *
 * Timestamps are coarse, so a file that is written again just after it was hashed can keep its timestamps. Git calls
 * this "racily clean". Each file therefore has a `trust`, which says whether its stat data prove anything.
 */

import type { BigIntStats } from 'node:fs'
import { Pacer } from '../../../base/util/pacer.ts'
import { updateDir } from '../tree/directory.ts'
import { NameMap, type Update } from '../tree/name-map.ts'
import { type DirNode, EMPTY_DIR, type FileNode, type LinkNode, sameNode, type TreeNode } from '../tree/tree.ts'
import { isUploadPath } from '../tree/uploads.ts'

/**
 * Whether unchanged stat data prove unchanged content. With 'never', the file was scanned so soon after a write that
 * another write could get the same timestamps. With 'before-ctime', the clock was set back, and the proof holds until
 * the clock reaches the file's ctime again.
 */
export const TRUSTS = ['always', 'never', 'before-ctime'] as const
type Trust = (typeof TRUSTS)[number]

/** A file or a symlink. */
export interface TrackedFile {
  readonly node: FileNode | LinkNode
  readonly ino: bigint
  readonly mtimeNs: bigint
  readonly ctimeNs: bigint
  readonly trust: Trust
  /** If set, only this many leading bytes were read too soon after a write. The stat data vouch for the rest. */
  readonly racyBytes?: number | undefined
}

export interface TrackedDir {
  readonly node: DirNode
  readonly children: NameMap<Tracked>
  /** The entries at any depth below this directory. */
  readonly entries: number
  /** The size of all files among those entries. */
  readonly bytes: number
}

export type Tracked = TrackedFile | TrackedDir

export const NOTHING_TRACKED: TrackedDir = { node: EMPTY_DIR, children: NameMap.EMPTY, entries: 0, bytes: 0 }

/** Timestamps come from a clock that ticks every 1 to 10 ms. */
const RACY_NS = 50_000_000n
/** Some file systems round timestamps to one or two seconds. */
const RACY_COARSE_NS = 2_500_000_000n
const SECOND_NS = 1_000_000_000n

export function isTrackedDir(tracked: Tracked): tracked is TrackedDir {
  return tracked.node.kind === 'dir'
}

export function asDir(tracked: Tracked | undefined): TrackedDir | undefined {
  return tracked !== undefined && isTrackedDir(tracked) ? tracked : undefined
}

export function asFile(tracked: Tracked | undefined): TrackedFile | undefined {
  return tracked === undefined || isTrackedDir(tracked) ? undefined : tracked
}

/** Counts an entry and everything below it. */
export function countEntries(tracked: Tracked | undefined): number {
  return tracked === undefined ? 0 : 1 + (asDir(tracked)?.entries ?? 0)
}

export function countBytes(tracked: Tracked | undefined): number {
  return tracked?.node.kind === 'file' ? tracked.node.size : (asDir(tracked)?.bytes ?? 0)
}

/** True for a time from a file system that keeps only whole seconds, as far as one time can tell. */
export const isCoarse = (timeNs: bigint): boolean => timeNs % SECOND_NS === 0n

/** Returns how far the timestamps of a file scanned at `nowMs` can be trusted. */
export function trustAt(nowMs: number, ctimeNs: bigint): Trust {
  const margin = isCoarse(ctimeNs) ? RACY_COARSE_NS : RACY_NS
  const ageNs = BigInt(nowMs) * 1_000_000n - ctimeNs
  if (ageNs >= margin) return 'always'
  return ageNs < -margin ? 'before-ctime' : 'never'
}

/** @param nowMs the wall clock before the content was read or written */
export function trackFile(node: FileNode | LinkNode, stat: BigIntStats, nowMs: number): TrackedFile {
  return { node, ino: stat.ino, mtimeNs: stat.mtimeNs, ctimeNs: stat.ctimeNs, trust: trustAt(nowMs, stat.ctimeNs) }
}

export function hasSameStat(last: TrackedFile, stat: BigIntStats): boolean {
  return (
    stat.ctimeNs === last.ctimeNs &&
    stat.mtimeNs === last.mtimeNs &&
    stat.ino === last.ino &&
    (last.node.kind === 'link' || Number(stat.size) === last.node.size)
  )
}

/** True for a regular file whose owner has the permissions that `node` gives it. */
export function hasModeOf(node: FileNode, stat: BigIntStats): boolean {
  return stat.isFile() && (stat.mode & 0o7700n) === (node.executable ? 0o700n : 0o600n)
}

/**
 * `hasSameStat` for a file of the snapshot. Replicas link and unlink its uploads, which changes their ctime, so the mode
 * is compared instead. Otherwise each start would read all uploads, and the scrub would skip them.
 */
export function hasSameSnapshotStat(path: string, last: TrackedFile, stat: BigIntStats): boolean {
  if (hasSameStat(last, stat)) return true
  if (last.node.kind !== 'file' || !isUploadPath(path)) return false
  return hasModeOf(last.node, stat) && hasSameStat({ ...last, ctimeNs: stat.ctimeNs }, stat)
}

/** True if unchanged stat data prove, at this time, that the content is unchanged. */
export function isTrusted({ trust, ctimeNs }: TrackedFile): boolean {
  return trust === 'always' || (trust === 'before-ctime' && trustAt(Date.now(), ctimeNs) === trust)
}

/** @param node the directory's node after the updates, if the caller has it already */
export async function updateTracked(
  last: TrackedDir,
  updates: readonly Update<Tracked>[],
  pacer: Pacer,
  node?: DirNode
): Promise<TrackedDir> {
  let { entries, bytes } = last
  const nodes: Update<TreeNode>[] = []
  for (const [name, now] of updates) {
    const old = last.children.get(name)
    entries += countEntries(now) - countEntries(old)
    bytes += countBytes(now) - countBytes(old)
    if (node === undefined && !sameNode(old?.node, now?.node)) nodes.push([name, now?.node])
    if (pacer.due()) await pacer.pause()
  }
  const children = await last.children.with(updates, pacer)
  return { node: node ?? (await updateDir(last.node, nodes, pacer)), children, entries, bytes }
}

/** Visits the files and directories that were written since `before`, even if their content is the same again. */
export async function visitWritten(
  before: TrackedDir | undefined,
  now: TrackedDir,
  dir: string,
  visit: (path: string, tracked: Tracked) => void,
  pacer = new Pacer()
): Promise<void> {
  if (before === now) return
  visit(dir, now)
  for (const [name, old, child] of now.children.changesSince(before?.children)) {
    if (pacer.due()) await pacer.pause()
    if (child === undefined || child.node.kind === 'link') continue
    if (isTrackedDir(child)) await visitWritten(asDir(old), child, `${dir}/${name}`, visit, pacer)
    else visit(`${dir}/${name}`, child)
  }
}

/** Makes the next scan read the file at `parts` again. */
export async function distrust(dir: TrackedDir, [name = '', ...rest]: string[]): Promise<TrackedDir> {
  const child = dir.children.get(name)
  if (child === undefined) return dir
  const next: Tracked = isTrackedDir(child)
    ? await distrust(child, rest)
    : { ...child, trust: 'never', racyBytes: undefined }
  return updateTracked(dir, [[name, next]], new Pacer())
}

export function findTracked(top: TrackedDir, relative: string): TrackedFile | undefined {
  let tracked: Tracked | undefined = top
  for (const part of relative.split('/')) tracked = asDir(tracked)?.children.get(part)
  return asFile(tracked)
}
