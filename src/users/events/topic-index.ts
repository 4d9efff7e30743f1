import { prefixOf } from '../../base/codec/events/topics.ts'
import { Counts, SetMap } from '../../base/util/collections/index.ts'

/**
 * Finds the items whose patterns match a topic, in a time that does not grow with the number of patterns. A pattern is
 * a whole topic, or a prefix followed by `*`. `EventHub` uses the index to wake only the subscriptions that a new
 * ledger concerns.
 */
export class TopicIndex<Item> {
  readonly #byPattern = new SetMap<string, Item>()
  /** How many prefixes there are of each length. */
  readonly #lengths = new Counts<number>()

  add(patterns: readonly string[], item: Item): void {
    for (const pattern of patterns) {
      if (!this.#byPattern.has(pattern)) this.#countPrefix(pattern, 1)
      this.#byPattern.add(pattern, item)
    }
  }

  delete(patterns: readonly string[], item: Item): void {
    for (const pattern of patterns) {
      if (this.#byPattern.remove(pattern, item) && !this.#byPattern.has(pattern)) this.#countPrefix(pattern, -1)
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
    if (length !== undefined) this.#lengths.add(length, change)
  }
}
