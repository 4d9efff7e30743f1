import fs from 'node:fs'
import { usesLinux } from './platform.ts'

const EXT4 = 0xef53
const XFS = 0x5846_5342
const BTRFS = 0x9123_683e

/**
 * True if `dir` is on ext4, XFS or Btrfs, where inotify and timestamps reflect every change. Network, FUSE and overlay
 * file systems give no such guarantee.
 */
export function isOnLocalDisk(dir: string): boolean {
  return usesLinux() && [EXT4, XFS, BTRFS].includes(fs.statfsSync(dir).type)
}
