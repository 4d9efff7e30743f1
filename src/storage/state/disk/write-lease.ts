/**
 * Lets a starting node tell what its contract has left in the state directory from what somebody has done there since.
 * The mtime of one file is the last moment at which the node or its contract may have written. While they write, it is
 * kept a little ahead of the clock, so it also holds after a crash. It is metadata like the ctimes that it is compared
 * with, and reaches the disk with them.
 *
 * A time that is too early only makes the node keep and report more, so every error here is ignored.
 */

import fs from 'node:fs'
import path from 'node:path'
import { orElse } from '../../../base/util/thrown.ts'

const RENEWAL_MS = 1000
const LEASE_MS = 2 * RENEWAL_MS

export class WriteLease {
  /** When the last process's lease ended, in ns since the epoch. 0 if that is not known. */
  readonly endedNs: bigint
  readonly #file: string
  #timer: NodeJS.Timeout | undefined

  constructor(metaDir: string) {
    this.#file = path.join(metaDir, 'written-until')
    const storedMs = readTime(this.#file)
    // Releases before 0.12 have no lease, but save the index when they stop.
    const endedMs = storedMs ?? readTime(path.join(metaDir, 'index')) ?? 0
    if (storedMs === undefined) this.#store(endedMs)
    // After the clock was set back, later changes have earlier times.
    this.endedNs = endedMs > Date.now() + LEASE_MS ? 0n : BigInt(Math.ceil(endedMs)) * 1_000_000n
  }

  /** The last moment at which the node or its contract may have written, in ns since the epoch. 0 if that is not known. */
  get untilNs(): bigint {
    return BigInt(Math.ceil(readTime(this.#file) ?? 0)) * 1_000_000n
  }

  get isHeld(): boolean {
    return this.#timer !== undefined
  }

  begin(): void {
    if (this.isHeld) return
    const renew = () => this.#store(Date.now() + LEASE_MS)
    renew()
    this.#timer = setInterval(renew, RENEWAL_MS).unref()
  }

  end(): void {
    if (!this.isHeld) return
    clearInterval(this.#timer)
    this.#timer = undefined
    // Date.now() rounds down.
    this.#store(Date.now() + 1)
  }

  #store(timeMs: number): void {
    try {
      if (!fs.existsSync(this.#file)) fs.writeFileSync(this.#file, '')
      fs.utimesSync(this.#file, timeMs / 1000, timeMs / 1000)
    } catch {
      // See the top of this file.
    }
  }
}

/** True if anything at or below the path has changed after that time, or cannot be looked at. */
export function hasEntryAfter(file: string, timeNs: bigint): boolean {
  try {
    const stat = fs.lstatSync(file, { bigint: true })
    if (stat.ctimeNs > timeNs) return true
    return stat.isDirectory() && fs.readdirSync(file).some((name) => hasEntryAfter(path.join(file, name), timeNs))
  } catch {
    return true
  }
}

function readTime(file: string): number | undefined {
  return orElse(() => fs.lstatSync(file).mtimeMs, undefined)
}
