/**
 * A ledger's summary is a Bloom filter of 32 bits over its topics, and over their prefixes up to each slash. It lets
 * a subscriber who catches up skip the ledgers that have no matching event, without reading them from the store.
 */
import { prefixOf } from '../../base/codec/events/topics.js'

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

/** A node serves the events of this many ledgers at most. Their summaries and times take 24 MiB. */
export const HORIZON_LEDGERS = 2 ** 21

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

/** The summaries and times of the ledgers that this process has seen or read. They outlive the pruning of the ledgers. */
export class Summaries {
  readonly #blocks = new Map<number, { summaries: Int32Array; times: Float64Array }>()

  add(seq: number, timeMs: number, summary: number): void {
    const number = Math.floor(seq / BLOCK_LEDGERS)
    let block = this.#blocks.get(number)
    if (block === undefined) {
      block = { summaries: new Int32Array(BLOCK_LEDGERS), times: new Float64Array(BLOCK_LEDGERS).fill(-1) }
      this.#blocks.set(number, block)
      const oldest = number - HORIZON_LEDGERS / BLOCK_LEDGERS
      for (const other of this.#blocks.keys()) if (other < oldest) this.#blocks.delete(other)
    }
    block.summaries[seq % BLOCK_LEDGERS] = summary
    block.times[seq % BLOCK_LEDGERS] = timeMs
  }

  /** Null for a ledger without a summary. */
  timeOf(seq: number): number | null {
    const timeMs = this.#blocks.get(Math.floor(seq / BLOCK_LEDGERS))?.times[seq % BLOCK_LEDGERS] ?? -1
    return timeMs < 0 ? null : timeMs
  }

  isEmpty(seq: number): boolean {
    return this.rulesOut(seq, [ANY])
  }

  /** True if the ledger certainly has no event for these masks. */
  rulesOut(seq: number, masks: readonly number[]): boolean {
    const block = this.#blocks.get(Math.floor(seq / BLOCK_LEDGERS))
    if (block === undefined || (block.times[seq % BLOCK_LEDGERS] as number) < 0) return false
    const summary = block.summaries[seq % BLOCK_LEDGERS] as number
    return summary === 0 || masks.every((mask) => (summary & mask) !== mask)
  }
}
