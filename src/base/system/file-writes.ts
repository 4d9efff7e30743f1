/**
 * Writes parts of a state file on behalf of a resident program (protocols/resident.md). Since the node makes the writes
 * itself, it knows what has changed. The next scan hashes only those pages (storage/state/scan/own-writes.ts), and the journal
 * gets the changed bytes without a comparison with the snapshot.
 */

import fs, { type BigIntStats } from 'node:fs'
import { setImmediate as yieldToEvents } from 'node:timers/promises'
import { findDifferingRanges } from '../util/differing-ranges.ts'
import { withFd } from '../util/files.ts'
import { errorCodeOf, orElse } from '../util/thrown.ts'
import { usesLinux } from './platform.ts'

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_RDWR, O_WRONLY } = fs.constants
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
  /** Their bytes are valid only until the program's next execution. */
  parts: Part[]
  /** Copies of those bytes of the parts that differed from the file, in the same order. Missing if they are unknown. */
  changes?: Part[]
}

/** Changes a regular file that exists in `dir`. Throws a system error, or returns null if the name is no such file. */
export async function writeParts(dir: string, { name, size, parts }: FileWrites): Promise<WrittenFile | null> {
  const fd = openWithin(dir, name)
  try {
    const before = fs.fstatSync(fd, { bigint: true })
    if (!before.isFile() || before.nlink !== 1n) return null
    const changes: Part[] = []
    for (const [index, { offset, bytes }] of parts.entries()) {
      if ((index + 1) % WRITES_PER_TURN === 0) await yieldToEvents()
      // The program has just read most of these pages, so they are in memory, unlike the snapshot's.
      for (const { start, end } of findDifferingRanges(bytes, (into, at) => readOld(fd, into, offset + at))) {
        changes.push({ offset: offset + start, bytes: Buffer.from(bytes.subarray(start, end)) })
      }
      for (let done = 0; done < bytes.length;) done += fs.writeSync(fd, bytes, done, undefined, offset + done)
    }
    if (BigInt(size) !== before.size) fs.ftruncateSync(fd, size)
    return { name, before, after: fs.fstatSync(fd, { bigint: true }), parts, changes }
  } finally {
    fs.closeSync(fd)
  }
}

/** Returns how many bytes it has read. Those that it could not read count as changed, and a write may even repair them. */
function readOld(fd: number, into: Uint8Array, position: number): number {
  return orElse(() => fs.readSync(fd, into, 0, into.length, position), 0)
}

/** A sandboxed program may replace the file or `dir` itself by a symlink at any moment, so neither is looked up twice. */
function openWithin(dir: string, name: string): number {
  // The POSIX fallback has neither such a path nor a sandbox.
  const pathOf = (parent: number) => (usesLinux() ? `/proc/self/fd/${parent}` : dir)
  return withFd(fs.openSync(dir, O_RDONLY | O_DIRECTORY | O_NOFOLLOW), (parent) =>
    openForWriting(`${pathOf(parent)}/${name}`)
  )
}

/** Reading only spares work, so an execution's result must not depend on whether the file's mode allows it. */
function openForWriting(path: string): number {
  try {
    return fs.openSync(path, O_RDWR | O_NOFOLLOW | O_NONBLOCK)
  } catch (error) {
    if (errorCodeOf(error) !== 'EACCES') throw error
    return fs.openSync(path, O_WRONLY | O_NOFOLLOW | O_NONBLOCK)
  }
}
