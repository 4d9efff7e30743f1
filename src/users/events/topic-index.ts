import { prefixOf } from '../../base/codec/events/topics.js'

/**
 * Finds the items whose patterns match a topic, in a time that does not grow with the number of patterns. A pattern is
 * a whole topic, or a prefix followed by `*`. `EventHub` uses the index to wake only the subscriptions that a new
 * ledger concerns.
 */
export class TopicIndex<Item> {
  readonly #byPattern = new Map<string, Set<Item>>()
  /** How many prefixes there are of each length. */
  readonly #lengths = new Map<number, number>()

  add(patterns: readonly string[], item: Item): void {
    for (const pattern of patterns) {
      const items = this.#byPattern.get(pattern) ?? new Set()
      if (items.size === 0) this.#countPrefix(pattern, 1)
      this.#byPattern.set(pattern, items.add(item))
    }
  }

  delete(patterns: readonly string[], item: Item): void {
    for (const pattern of patterns) {
      const items = this.#byPattern.get(pattern)
      if (items === undefined) continue
      const wasPresent = items.delete(item)
      if (!wasPresent || items.size > 0) continue
      this.#byPattern.delete(pattern)
      this.#countPrefix(pattern, -1)
    }
  }

  /** An item comes once for each of its patterns that matches. */
  forEachMatch(topics: Iterable<string>, visit: (item: Item) => void): void {
    const found = new Set<Set<Item> | undefined>()
    for (const topic of topics) {
      found.add(this.#byPattern.get(topic))
      for (const length of this.#lengths.keys()) {
        if (length <= topic.length) found.add(this.#byPattern.get(`${topic.slice(0, length)}*`))
      }
    }
    for (const items of found) items?.forEach(visit)
  }

  #countPrefix(pattern: string, change: number): void {
    const length = prefixOf(pattern)?.length
    if (length === undefined) return
    const count = (this.#lengths.get(length) ?? 0) + change
    if (count === 0) this.#lengths.delete(length)
    else this.#lengths.set(length, count)
  }
}
