/**
 * Decides whether the disk has room for a commit and for the journal, so that a contract's growth fails one execution
 * instead of stopping the node. It also explains to the operator what has run out after ENOSPC or EDQUOT.
 */

import fs from 'node:fs'
import path from 'node:path'
import { type DiskRoom, measureDisk, measureSizedDisk } from '../../../base/system/disk-room.ts'
import { causesOf, isOverQuota } from '../../../base/util/thrown.ts'
import { changedBytes, largeChanges, planChanges } from '../tree/changes.ts'
import { measureNode } from '../tree/measure.ts'
import { type DirNode, findNode } from '../tree/tree.ts'
import { isFinalUpload } from '../tree/uploads.ts'

const MIB = 1024 * 1024
/** A commit leaves this much space free for the node, or `RESERVE_PART` of a small disk. */
const RESERVE_BYTES = 64 * MIB
const RESERVE_PART = 1 / 20
/** The unit of `blocks` in stat data. */
const SECTOR_BYTES = 512
/** A small change is stored twice: in the journal and in the snapshot. */
const SMALL_COPIES = 2
/** The journal takes at most this fraction of the space that is free beyond the reserve. */
const JOURNAL_SHARE = 1 / 4
/** Emptying a smaller journal frees too little for the syncs that it takes. */
const JOURNAL_BYTES_MIN = 256 * 1024

/** True if a journal of this size should be emptied, because the ledgers and the state may need its room. */
export function isJournalTooLarge(journalBytes: number, dir: string): boolean {
  if (journalBytes <= JOURNAL_BYTES_MIN) return false
  const { free, reserve } = measureRoom(dir)
  return journalBytes > (free - reserve) * JOURNAL_SHARE
}

function measureRoom(dir: string): { free: number; reserve: number } {
  const { freeBytes, totalBytes } = measureDisk(dir)
  return { free: freeBytes, reserve: Math.min(RESERVE_BYTES, totalBytes * RESERVE_PART) }
}

/** True if changes of at most this size fit in any case. */
export function hasAmpleRoom(stateDir: string, bytes: number): boolean {
  const { free, reserve } = measureRoom(stateDir)
  return free - SMALL_COPIES * bytes >= reserve
}

/**
 * Returns why a commit would leave too little disk space, or null. A small commit that does not grow the state may use
 * the reserve. The contract then keeps running when ledgers have filled the disk.
 *
 * @param from the snapshot's tree
 * @param to the tree in `stateDir`
 */
export async function checkRoomForCommit(from: DirNode, to: DirNode, stateDir: string): Promise<string | null> {
  const { free, reserve } = measureRoom(stateDir)
  const changes = await planChanges(from, to)
  const large = new Set<unknown>(largeChanges(changes))
  let needed = 0
  let growth = 0
  for (const change of changes) {
    const old = findNode(from, change.path)
    if (old !== undefined) growth -= measureNode(old).bytes
    if (change.kind !== 'file') continue
    growth += change.node.size
    // A large file is copied whole, except for its holes.
    if (large.has(change)) needed += fs.lstatSync(path.join(stateDir, change.path)).blocks * SECTOR_BYTES
    else needed += SMALL_COPIES * changedBytes(change.node, change.base)
    // Replicas may link to the old file, which is then copied before it is patched.
    if (change.base !== undefined && isFinalUpload(from, change.path, change.base)) needed += change.base.size
  }
  const isSmall = growth <= 0 && needed < reserve / 2
  if (free - needed >= (isSmall ? 0 : reserve)) return null
  return `lack of disk space: the state is kept twice, which takes ${needed} bytes more, and ${free} are free`
}

/** A smaller fraction of free inodes counts as none, because cleaning up after the failure frees a few. */
const NO_INODES = 0.05
/** Less free space counts as none, for the same reason. */
const NO_BYTES = 16 * MIB
/** With this much free space, the cause is not a full disk. */
const PLENTY_BYTES = 1024 ** 3

/**
 * Returns a message that says what has run out and what helps. The system reports a full disk, a lack of inodes and
 * other limits alike, so the file system is examined.
 *
 * @param place a path on that file system, which need not exist
 */
export function explainNoRoom(error: unknown, place = pathOf(error)): string {
  const where = place === undefined ? 'there' : `on the file system of ${place}`
  if (isOverQuota(error)) return `the disk quota is used up: raise it, or make room ${where}`
  const found = measure(place)
  if (found !== null && lacksInodes(found)) {
    return `no inodes are left, so that there can be no more files: remove some ${where}, or move to one with more inodes`
  }
  if (found !== null && found.freeBytes <= PLENTY_BYTES) return `the disk is full: make room ${where}`
  return `the system finds no room: make some ${where}, and check \`df\`, \`df -i\` and any quota`
}

/** Returns the first of these paths whose file system is full. The error of a write does not name its file. */
export function findFullPlace(places: string[]): string | undefined {
  return places.find((place) => {
    const found = measure(place)
    return found !== null && (found.freeBytes < NO_BYTES || lacksInodes(found))
  })
}

function lacksInodes({ inodes, freeInodes, freeBytes, totalBytes }: DiskRoom): boolean {
  return freeInodes < inodes * NO_INODES && freeInodes / inodes < freeBytes / totalBytes
}

type FileError = Error & { path: string; dest?: string }

/** A failed copy or rename lacks room at its destination. */
export function pathOf(error: unknown): string | undefined {
  const failed = causesOf(error).find((cause): cause is FileError => 'path' in cause && 'syscall' in cause)
  return failed?.dest ?? failed?.path
}

/** The path may never have been created, so its parent is tried too. */
function measure(place: string | undefined): DiskRoom | null {
  return place === undefined ? null : (measureSizedDisk(place) ?? measureSizedDisk(path.dirname(place)))
}
