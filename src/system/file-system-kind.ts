import fs from 'node:fs'
import { usesLinux } from './platform.js'

const TMPFS = 0x0102_1994
const EXT4 = 0xef53
const XFS = 0x5846_5342
const BTRFS = 0x9123_683e

/** True if every change passes through this kernel's inodes. Network, FUSE and overlay file systems give no such promise. */
export function isOnLocalDisk(dir: string): boolean {
  return usesLinux() && [EXT4, XFS, BTRFS].includes(fs.statfsSync(dir).type)
}

/** Returns false on tmpfs, where writes through a memory mapping do not update a file's timestamps. */
export function hasTrueTimes(dir: string): boolean {
  return fs.statfsSync(dir).type !== TMPFS
}
