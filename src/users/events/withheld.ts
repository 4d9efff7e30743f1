/**
 * Reports that a subscriber has asked for events that it may not get.
 *
 * Invariant: what a stranger is told follows from the program alone, and never from an event, or it could test guesses at
 * topics. Only the operator's log, and the developer in `dev`, learn which events were missed.
 */
import type { Logger } from 'pino'
import { covers, isListed } from '../../base/codec/events/topics.ts'
import { overlap, type PublicTopics } from './choice.ts'
import type { LedgerEvents } from './ledger-events.ts'
import type { Subscriber } from './types.ts'

/** Topics often hold an id, so there is no end to them. */
const TOPICS_LOGGED = 8

/** A client expects no events here. It only learns from the first message whether the node is current. */
export const PROBE_TOPIC = 'hp-p2p/probe'

export const describeWithheld = (topic: string): string =>
  `only integrations get the events on ${topic}, because the network is closed. To reach some users, use emitTo, and add the topic to "privateevents" in contract.json. To let anybody read them, add it to "publicevents"`

/** The signals of live lists match every prefix, but nobody who follows `orders/*` waits for one. */
const serves = (listed: string, wanted: string): boolean =>
  overlap(listed, wanted) && !(listed === '*:reread' && wanted.endsWith('/*'))

/** Says on which of these patterns a subscriber can get no event, and why. Returns null if each can have some. */
export function describeUnlisted(patterns: readonly string[], published: PublicTopics, hasKey: boolean): string | null {
  const without = (wanted: readonly string[], list: readonly string[]) =>
    wanted.filter((pattern) => !list.some((each) => serves(each, pattern)))
  const notPublic = without(patterns, published.patterns)
  const unlisted = without(notPublic, published.addressed ?? ['*'])
  if (unlisted.length > 0) return describeWithheld(unlisted.join(', '))
  if (hasKey || notPublic.length === 0) return null
  return `the network is closed, and its contract.json does not list ${notPublic.join(', ')} in "publicevents": subscribe with a key (\`--key\`, or a signature over HTTP) to get the events that are addressed to your key, or send an integration's token`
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
