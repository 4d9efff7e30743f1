/**
 * A ledger's summary is a Bloom filter of 32 bits over its topics, and over their prefixes up to each slash. It lets
 * a subscriber who catches up skip the ledgers that have no matching event, without reading them from the store.
 */
import { prefixOf } from '../../base/codec/events/topics.ts'

/** Set in the summary of each ledger that has events. */
const ANY = 1
/**
 * Marks a ledger with private events. No topic sets this bit. Their topics and readers stay out of the filter, because a
 * subscriber can probe it: a pruned ledger causes a gap only if the filter matches.
 */
const PRIVATE = 2
export const PRIVATE_MASK = ANY | PRIVATE
const SLASH = 0x2f
const BLOCK_LEDGERS = 1024

/** The summaries of this many of the newest ledgers stay in memory. With their times, they take 24 MiB. */
export const SUMMARIZED_LEDGERS = 2 ** 21
/** Of older ledgers, only the blocks that were read last stay. */
const OLDER_BLOCKS = 128
/** These stand in place of a ledger's time. */
const UNREAD = -1
const UNTIMED = -2

interface Block {
  summaries: Int32Array
  times: Float64Array
}

/** @param isWhole false for a prefix, of which only the part up to its last slash counts */
function bitsOf(text: string, isWhole: boolean): number {
  let bits = ANY
  // The hash is FNV-1a. Each prefix sets two bits of the filter.
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    hash = Math.imul(hash ^ code, 0x01000193)
    if (code === SLASH || (isWhole && at === text.length - 1)) {
      const mixed = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d)
      bits |= (1 << (mixed >>> 27)) | (1 << (mixed >>> 22))
    }
  }
  return bits & ~PRIVATE
}

export function summaryOf(topics: Iterable<string>): number {
  let summary = 0
  for (const topic of topics) {
    summary |= bitsOf(topic, true)
    if (summary === ~PRIVATE) break
  }
  return summary
}

/** The bits that a summary must have, for each pattern. */
export function masksOf(patterns: readonly string[]): number[] {
  return patterns.map((pattern) => {
    const prefix = prefixOf(pattern)
    return bitsOf(prefix ?? pattern, prefix === null)
  })
}

/** False if a ledger with this summary certainly has no event for these masks. */
export function matches(summary: number, masks: readonly number[]): boolean {
  return summary !== 0 && masks.some((mask) => (summary & mask) === mask)
}

/** The summaries and times of the ledgers that this process has seen or read. They outlive the pruning of the ledgers. */
export class Summaries {
  readonly #blocks = new Map<number, Block>()

  add(seq: number, timeMs: number, summary: number): void {
    const block = this.#blockAt(seq)
    block.summaries[seq % BLOCK_LEDGERS] = summary
    block.times[seq % BLOCK_LEDGERS] = timeMs
  }

  /** Notes a ledger whose time was not read, unless it has a summary. */
  addUntimed(seq: number, summary: number): void {
    if (this.#blockAt(seq).times[seq % BLOCK_LEDGERS] === UNREAD) this.add(seq, UNTIMED, summary)
  }

  /** Passes the ledgers that `addUntimed` has noted and that do not match. Returns where it has stopped: `to` at the latest. */
  skipUntimed(from: number, to: number, masks: readonly number[]): number {
    let seq = from
    for (; seq < to; seq++) {
      const block = this.#blocks.get(Math.floor(seq / BLOCK_LEDGERS))
      const at = seq % BLOCK_LEDGERS
      if (block?.times[at] !== UNTIMED || matches(block.summaries[at] as number, masks)) break
    }
    return seq
  }

  #blockAt(seq: number): Block {
    const number = Math.floor(seq / BLOCK_LEDGERS)
    const known = this.#blocks.get(number)
    if (known !== undefined) return known
    const block = { summaries: new Int32Array(BLOCK_LEDGERS), times: new Float64Array(BLOCK_LEDGERS).fill(UNREAD) }
    this.#blocks.set(number, block)
    const numbers = [...this.#blocks.keys()]
    const oldest = Math.max(...numbers) - SUMMARIZED_LEDGERS / BLOCK_LEDGERS
    for (const other of numbers.filter((each) => each < oldest).slice(0, -OLDER_BLOCKS)) this.#blocks.delete(other)
    return block
  }

  /** Null for a ledger without a summary. */
  timeOf(seq: number): number | null {
    const timeMs = this.#blocks.get(Math.floor(seq / BLOCK_LEDGERS))?.times[seq % BLOCK_LEDGERS] ?? UNREAD
    return timeMs < 0 ? null : timeMs
  }

  isEmpty(seq: number): boolean {
    return this.rulesOut(seq, [ANY])
  }

  /** True if the ledger certainly has no event for these masks. */
  rulesOut(seq: number, masks: readonly number[]): boolean {
    const block = this.#blocks.get(Math.floor(seq / BLOCK_LEDGERS))
    if (block === undefined || (block.times[seq % BLOCK_LEDGERS] as number) < 0) return false
    return !matches(block.summaries[seq % BLOCK_LEDGERS] as number, masks)
  }
}
