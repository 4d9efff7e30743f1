/**
 * Writes parts of a state file on behalf of a resident program (protocols/resident.md). Since the node makes the writes
 * itself, it knows which blocks have changed, and the next scan hashes only those (state/scan/own-writes.ts).
 */

import fs, { type BigIntStats } from 'node:fs'
import { setImmediate as yieldToEvents } from 'node:timers/promises'
import { usesLinux } from './platform.js'

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_WRONLY } = fs.constants
/** This many writes take about a millisecond. */
const WRITES_PER_TURN = 256

/** Bytes for a place in a file. */
export interface Part {
  offset: number
  bytes: Uint8Array
}

/** The parts are written in turn, and the file then gets its size. */
export interface FileWrites {
  /** A single name, without a slash. */
  name: string
  size: number
  parts: Part[]
}

/** Between the two stat data, only the file's size and these parts were written. */
export interface WrittenFile {
  name: string
  before: BigIntStats
  after: BigIntStats
  parts: Part[]
}

/** Changes a regular file that exists in `dir`. Throws a system error, or returns null if the name is no such file. */
export async function writeParts(dir: string, { name, size, parts }: FileWrites): Promise<WrittenFile | null> {
  const fd = openWithin(dir, name)
  try {
    const before = fs.fstatSync(fd, { bigint: true })
    if (!before.isFile() || before.nlink !== 1n) return null
    for (const [index, { offset, bytes }] of parts.entries()) {
      if ((index + 1) % WRITES_PER_TURN === 0) await yieldToEvents()
      for (let done = 0; done < bytes.length; ) done += fs.writeSync(fd, bytes, done, undefined, offset + done)
    }
    if (BigInt(size) !== before.size) fs.ftruncateSync(fd, size)
    return { name, before, after: fs.fstatSync(fd, { bigint: true }), parts }
  } finally {
    fs.closeSync(fd)
  }
}

/** A sandboxed program may replace the file or `dir` itself by a symlink at any moment, so neither is looked up twice. */
function openWithin(dir: string, name: string): number {
  const parent = fs.openSync(dir, O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
  try {
    // The POSIX fallback has neither such a path nor a sandbox.
    const within = usesLinux() ? `/proc/self/fd/${parent}` : dir
    return fs.openSync(`${within}/${name}`, O_WRONLY | O_NOFOLLOW | O_NONBLOCK)
  } finally {
    fs.closeSync(parent)
  }
}
