/** Finds where new bytes differ from those that they replace, so that only the differences need to be stored. */

/** Fewer equal bytes than this between two differences cost less than another write. */
const GAP_BYTES = 256
const WORD_BYTES = 4
const STEP_BYTES = 64 * 1024
/** Both sides are copied here, because words can be compared quickly only at aligned addresses. */
const OLD = Buffer.allocUnsafeSlow(STEP_BYTES)
const NEW = Buffer.allocUnsafeSlow(STEP_BYTES)
const OLD_WORDS = new Int32Array(OLD.buffer)
const NEW_WORDS = new Int32Array(NEW.buffer)

/** The bytes from `start` up to `end`. */
export interface ByteRange {
  start: number
  end: number
}

/**
 * Returns the ranges in order. They may include a few equal bytes.
 *
 * @param readOld fills its argument with the old bytes from an offset in `data` on, and returns how many it has. All
 *   further bytes count as different.
 */
export function findDifferingRanges(
  data: Uint8Array,
  readOld: (into: Uint8Array, offset: number) => number
): ByteRange[] {
  const ranges: ByteRange[] = []
  const add = (start: number, end: number): void => {
    const last = ranges[ranges.length - 1]
    if (last !== undefined && start - last.end < GAP_BYTES) last.end = end
    else ranges.push({ start, end })
  }
  for (let offset = 0; offset < data.length; offset += STEP_BYTES) {
    const length = Math.min(STEP_BYTES, data.length - offset)
    const oldBytes = readOld(OLD.subarray(0, length), offset)
    NEW.set(length === data.length ? data : data.subarray(offset, offset + length))
    const words = Math.floor(oldBytes / WORD_BYTES)
    for (let word = findDifference(0, words); word < words; word = findDifference(word + 1, words)) {
      add(offset + word * WORD_BYTES, offset + (word + 1) * WORD_BYTES)
    }
    for (let at = words * WORD_BYTES; at < oldBytes; at++) if (NEW[at] !== OLD[at]) add(offset + at, offset + at + 1)
    if (oldBytes < length) add(offset + oldBytes, offset + length)
  }
  return ranges
}

/** Returns the first word from `start` on in which the two sides differ, or `end`. */
function findDifference(start: number, end: number): number {
  let word = start
  while (word < end && NEW_WORDS[word] === OLD_WORDS[word]) word++
  return word
}
