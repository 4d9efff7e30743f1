/** Speeds up a series of scattered synchronous reads by announcing each to the kernel in advance. */

/** The disk is asked for this many reads in advance, so that it works on them concurrently. */
const READS_AHEAD = 64
/** For fewer reads, asking in advance costs more calls than it is worth. */
const READS_MIN = 8

/** Yields the reads in order, and calls `prefetch` once for each, well before its turn. */
export function* prefetching<Read>(reads: readonly Read[], prefetch: (read: Read) => void): Generator<Read> {
  let asked = reads.length < READS_MIN ? reads.length : 0
  for (const [index, read] of reads.entries()) {
    for (const next of reads.slice(asked, index + READS_AHEAD)) prefetch(next)
    asked = Math.max(asked, index + READS_AHEAD)
    yield read
  }
}
