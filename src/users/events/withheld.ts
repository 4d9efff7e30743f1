/**
 * Tells the operator, and through `dev` the developer, of events that a subscriber has asked for and may not get. The
 * subscriber must not learn their topics, so only this names one that was left off the list.
 */
import type { Logger } from 'pino'
import { isListed } from '../../base/codec/events/topics.ts'
import type { PublicTopics } from './choice.ts'

/** Topics often hold an id, so there is no end to them. */
const TOPICS_LOGGED = 8

export class WithheldTopics {
  private readonly log: Logger
  #listId = ''
  readonly #logged = new Set<string>()

  constructor(log: Logger) {
    this.log = log
  }

  /** @param isWanted whether a stranger has subscribed to the topic */
  note(topics: Iterable<string>, { id, patterns }: PublicTopics, isWanted: (topic: string) => boolean): void {
    if (id !== this.#listId) this.#logged.clear()
    this.#listId = id
    if (patterns.includes('*')) return
    for (const topic of topics) {
      if (this.#logged.size >= TOPICS_LOGGED) return
      if (this.#logged.has(topic) || isListed(patterns, topic) || !isWanted(topic)) continue
      this.#logged.add(topic)
      this.log.warn(
        { withheld: topic },
        `only integrations get the events on ${topic}, because the network is closed. To reach some users, use emitTo. To let anybody read them, add the topic to "publicevents" in contract.json`
      )
    }
  }
}
