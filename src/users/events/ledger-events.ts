import { splitEvents, splitReaders } from '../../base/codec/events/list.ts'
import { covers, isListed, prefixOf } from '../../base/codec/events/topics.ts'
import type { PublicKey } from '../../base/model/index.ts'
import type { Choice } from './choice.ts'
import { PRIVATE_MASK, summaryOf } from './summaries.ts'

/** What an event, or a reader of a private event, takes in memory beyond its bytes. */
const EVENT_OVERHEAD_BYTES = 96
/** Up to this many private events of one user are cheap to compare. */
const FEW_EVENTS = 8

/**
 * The events of one ledger, indexed by topic, so that each subscriber's patterns can be matched without a scan.
 *
 * Invariant: a private event is indexed only by its readers. Its topic is in neither `topics` nor `summary`, so the node
 * treats everybody else in the same way whatever that topic is.
 */
export class LedgerEvents {
  readonly seq: number
  readonly timeMs: number
  /** One line for each event: the topic, a space and the JSON value. Each character is one byte (latin1). */
  readonly lines: readonly string[]
  readonly heldBytes: number
  readonly #indexesOf = new Map<string, number[]>()
  readonly #indexesOfReader = new Map<PublicKey, number[]>()
  readonly #isPrivate: boolean[] = []
  #sortedTopics: string[] | null = null

  constructor(seq: number, timeMs: number, list: Uint8Array) {
    this.seq = seq
    this.timeMs = timeMs
    let entries = 1
    this.lines = (list.length === 0 ? [] : splitEvents(list)).map((line, index) => {
      const { readers, event } = splitReaders(line)
      this.#isPrivate.push(readers !== null)
      if (readers === null) append(this.#indexesOf, topicOf(event), index)
      else for (const reader of new Set(readers)) append(this.#indexesOfReader, reader, index)
      entries += 1 + (readers?.length ?? 0)
      return event
    })
    this.heldBytes = list.length + EVENT_OVERHEAD_BYTES * entries
  }

  /** The topics of the events that name no readers. */
  get topics(): Iterable<string> {
    return this.#indexesOf.keys()
  }

  /** The users who may get a private event. */
  get readers(): Iterable<PublicKey> {
    return this.#indexesOfReader.keys()
  }

  get summary(): number {
    return summaryOf(this.topics) | (this.#indexesOfReader.size > 0 ? PRIVATE_MASK : 0)
  }

  isPrivate(index: number): boolean {
    return this.#isPrivate[index] === true
  }

  /** Only a node in development may act on this, because of the invariant. */
  hasPrivateOn(pattern: string): boolean {
    return this.lines.some((line, index) => this.isPrivate(index) && covers(pattern, topicOf(line)))
  }

  /** Users for whom this text is equal get the same events. */
  audienceOf(user: PublicKey | undefined): string {
    const own = this.#privateOf(user)
    return own.length > FEW_EVENTS ? `~${user}` : own.join()
  }

  /** False if the user certainly has no private event on these topics. It takes a bounded time. */
  mayConcern(patterns: readonly string[], user: PublicKey | undefined): boolean {
    return this.#privateOf(user).length > FEW_EVENTS || this.#selectPrivate(patterns, user).length > 0
  }

  #privateOf(user: PublicKey | undefined): readonly number[] {
    return (user === undefined ? undefined : this.#indexesOfReader.get(user)) ?? []
  }

  /** The indexes of the private events that any pattern matches and that `user` may get, ascending. */
  #selectPrivate(patterns: readonly string[], user: PublicKey | undefined): number[] {
    return this.#privateOf(user).filter((index) => {
      const topic = topicOf(this.lines[index] as string)
      return patterns.some((pattern) => covers(pattern, topic))
    })
  }

  /** The indexes of the events that any pattern matches and that `user` may get, ascending from `from`. */
  select({ patterns, listed, user }: Pick<Choice, 'patterns' | 'listed' | 'user'>, from: number): Uint32Array {
    const topics = new Set(patterns.flatMap((pattern) => this.#topicsOf(pattern)))
    const shown = [...topics].filter((topic) => isListed(listed, topic))
    const indexes = shown.flatMap((topic) => this.#indexesOf.get(topic) ?? [])
    return new Uint32Array(indexes.concat(this.#selectPrivate(patterns, user)).filter((index) => index >= from)).sort()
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

const topicOf = (event: string): string => event.slice(0, event.indexOf(' '))

function append(indexesOf: Map<string, number[]>, key: string, index: number): void {
  const indexes = indexesOf.get(key)
  if (indexes === undefined) indexesOf.set(key, [index])
  else indexes.push(index)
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
