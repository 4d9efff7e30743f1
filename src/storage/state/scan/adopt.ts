/**
 * Updates the scan cache after the store has written files itself, as in a rollback. Their hashes are already known, so
 * only their stat data are read, and the next scan need not hash them again.
 */

import fs from 'node:fs'
import { Pacer } from '../../../base/util/pacer.ts'
import { StateError } from '../disk/errors.ts'
import type { Update } from '../tree/name-map.ts'
import { type DirNode, sameNode } from '../tree/tree.ts'
import { asDir, NOTHING_TRACKED, type Tracked, type TrackedDir, trackFile, updateTracked } from './tracked.ts'

/**
 * Returns what a scan would find after the store has made `dir` equal to `node`. No file is read.
 *
 * @param nowMs the wall clock before the first write, or undefined if only the store writes to `dir`
 */
export async function adoptTree(
  dir: string,
  node: DirNode,
  last: TrackedDir | undefined,
  nowMs: number | undefined,
  pacer = new Pacer()
): Promise<TrackedDir> {
  if (last !== undefined && sameNode(last.node, node)) return last
  const updates: Update<Tracked>[] = []
  for (const [name, old, child] of node.children.changesSince(last?.node.children)) {
    if (pacer.due()) await pacer.pause()
    if (sameNode(old, child)) continue
    const file = `${dir}/${name}`
    if (child === undefined) updates.push([name, undefined])
    else if (child.kind === 'dir') {
      updates.push([name, await adoptTree(file, child, asDir(last?.children.get(name)), nowMs, pacer)])
    } else {
      const stat = fs.lstatSync(file, { bigint: true, throwIfNoEntry: false })
      if (stat === undefined) throw new StateError('changing', `${JSON.stringify(name)} vanished while it was written`)
      const tracked = trackFile(child, stat, nowMs ?? 0)
      updates.push([name, nowMs === undefined ? { ...tracked, trust: 'always' } : tracked])
    }
  }
  return updateTracked(last ?? NOTHING_TRACKED, updates, pacer, node)
}
