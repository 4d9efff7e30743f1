/**
 * Reports that a subscriber has asked for events that it may not get.
 *
 * Invariant: what a stranger is told follows from the program alone, and never from an event, or it could test guesses at
 * topics. Only the operator's log, and the developer in `dev`, learn which events were missed.
 */
import type { Logger } from 'pino'
import { covers, isListed } from '../../base/codec/events/topics.ts'
import type { PublicTopics } from './choice.ts'
import type { LedgerEvents } from './ledger-events.ts'
import type { Subscriber } from './types.ts'

/** Topics often hold an id, so there is no end to them. */
const TOPICS_LOGGED = 8

export const describeWithheld = (topic: string): string =>
  `only integrations get the events on ${topic}, because the network is closed. To reach some users, use emitTo. To let anybody read them, add the topic to "publicevents" in contract.json`

/** Why a subscriber can get nothing on patterns that are not public: it has no key, or the program addresses nobody. */
export function describeUnlisted(patterns: readonly string[], { addressesNobody }: PublicTopics): string {
  const topics = patterns.join(', ')
  if (addressesNobody) return describeWithheld(topics)
  return `the network is closed, and its contract.json does not list ${topics} in "publicevents": subscribe with a key (\`--key\`, or a signature over HTTP) to get the events that are addressed to your key, or send an integration's token`
}

/**
 * True if a subscriber seems to wait in vain for this withheld topic of the ledger. `*` asks only for what there is, and
 * a live list checks its rows itself. A contract may also tell its users by `emitTo` what it tells integrations by `emit`.
 */
export function waitsInVain(subscriber: Subscriber, topic: string, ledger: LedgerEvents): boolean {
  if (subscriber.isIntegration || subscriber.hearsOfWithheld) return false
  const patterns = subscriber.patterns.filter((pattern) => pattern !== '*' && covers(pattern, topic))
  return patterns.some((pattern) => !ledger.hasPrivateOn(pattern))
}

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
      this.log.warn({ withheld: topic }, describeWithheld(topic))
    }
  }
}
