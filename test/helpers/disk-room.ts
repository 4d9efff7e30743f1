import fs from 'node:fs'
import { vi } from 'vitest'
import { measureDisk } from '../../src/base/system/disk-room.ts'

/** Returns a function that sets how large and how full the disk of `dir` looks, until the mocks are restored. */
export function fakeDiskRoom(dir: string): (freeBytes: number, totalBytes: number, freeInodes?: number) => void {
  const real = fs.statfsSync(dir)
  const unit = measureDisk(dir).totalBytes / real.blocks
  return (freeBytes, totalBytes, ffree = 1e8) => {
    const [blocks, bfree] = [totalBytes / unit, freeBytes / unit]
    vi.spyOn(fs, 'statfsSync').mockReturnValue({ ...real, blocks, bfree, bavail: bfree, files: 1e9, ffree })
  }
}
