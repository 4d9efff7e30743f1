import { join } from 'node:path'
import { measureSizedDisk } from '../../base/system/disk-room.ts'

/** Free bytes and free files of the file systems that a contract writes to. */
type FreeSpace = number[]

/** Lets a contract fill at most half of the free space, because the node keeps a second copy of the agreed state. */
export class FreeSpaceGuard {
  readonly #dirs: string[]
  readonly #before: FreeSpace

  /** @param dir the node directory, before the contract runs; the state in it may be a link to another disk */
  constructor(dir: string) {
    this.#dirs = [dir, join(dir, 'state')]
    this.#before = this.#read()
  }

  /** Returns the reason if too much space is gone. Writes of other processes count as well. */
  poll(): string | null {
    const isShort = this.#read().some((free, index) => free < (this.#before[index] as number) - free)
    return isShort ? 'lack of disk space: what it adds is kept twice' : null
  }

  #read(): FreeSpace {
    return this.#dirs.flatMap((dir) => {
      // A missing directory cannot grow, and a disk without a size cannot be judged.
      const room = measureSizedDisk(dir)
      return [room?.freeBytes ?? 0, room?.freeInodes ?? 0]
    })
  }
}
