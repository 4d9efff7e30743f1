import { splitEvents } from '../../codec/events/list.js'
import { prefixOf } from '../../codec/events/topics.js'
import { summaryOf } from './summaries.js'

/** What an event takes in memory beyond its bytes. */
const EVENT_OVERHEAD_BYTES = 96

/** The events of one ledger, indexed by topic, so that each subscriber's patterns can be matched without a scan. */
export class LedgerEvents {
  /** One line for each event: the topic, a space and the JSON value. Each character is one byte (latin1). */
  readonly lines: readonly string[]
  readonly heldBytes: number
  readonly #indexesOf = new Map<string, number[]>()
  #sortedTopics: string[] | null = null

  constructor(
    readonly seq: number,
    readonly timeMs: number,
    list: Uint8Array
  ) {
    this.lines = list.length === 0 ? [] : splitEvents(list)
    this.heldBytes = list.length + EVENT_OVERHEAD_BYTES * (this.lines.length + 1)
    for (const [index, line] of this.lines.entries()) {
      const topic = line.slice(0, line.indexOf(' '))
      const indexes = this.#indexesOf.get(topic)
      if (indexes === undefined) this.#indexesOf.set(topic, [index])
      else indexes.push(index)
    }
  }

  get topics(): Iterable<string> {
    return this.#indexesOf.keys()
  }

  get summary(): number {
    return summaryOf(this.topics)
  }

  /** The indexes of the events that any pattern matches, ascending from `from`. */
  select(patterns: readonly string[], from: number): Uint32Array {
    const topics = new Set(patterns.flatMap((pattern) => this.#topicsOf(pattern)))
    const indexes = [...topics].flatMap((topic) => this.#indexesOf.get(topic) ?? [])
    return new Uint32Array(indexes.filter((index) => index >= from)).sort()
  }

  #topicsOf(pattern: string): string[] {
    const prefix = prefixOf(pattern)
    if (prefix === null) return [pattern]
    this.#sortedTopics ??= [...this.topics].sort()
    // No topic has a character that sorts after the tilde.
    return this.#sortedTopics.slice(
      lowerBound(this.#sortedTopics, prefix),
      lowerBound(this.#sortedTopics, `${prefix}~`)
    )
  }
}

function lowerBound(sorted: readonly string[], text: string): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sorted[middle] as string) < text) low = middle + 1
    else high = middle
  }
  return low
}
