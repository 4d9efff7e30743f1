import { checkPatterns } from '../../base/codec/events/topics.ts'
import { listOf } from '../../sdk/node/lists/filter.ts'
import { reportUncaught } from '../client-events.ts'
import type { FeedOptions } from '../events/feed.ts'
import type { OpenFeed } from '../events/subscriptions.ts'
import type { Message } from '../frames.ts'
import type { ReadOptions } from '../reading.ts'

/** What a live list or value needs of its client. */
export interface LiveHost {
  /** No callback runs before this has returned. */
  follow(options: Omit<FeedOptions, 'cursor'>): OpenFeed
  /** The state includes every event that the client has received. */
  read(message: Message, signal: AbortSignal, onCutOff?: ReadOptions['onCutOff']): Promise<unknown>
  seenSeq(): number
}

/** An error in the application's callback must not pass for a failed read, or interrupt a batch of events. */
export function notify<News>(listener: ((news: News) => void) | undefined, news: News): void {
  try {
    listener?.(news)
  } catch (error) {
    reportUncaught(error)
  }
}

/** After a bulk change, `LIST:reread` stands for the rows on `LIST/…` and `LIST:removed`. So their followers need it too. */
export function withRereads(topics: readonly string[]): readonly string[] {
  if (checkPatterns(topics) !== null) return topics
  const lists = topics.filter((topic) => /\/|:removed$/.test(topic)).map(listOf)
  const rereads = lists.filter((list) => !topics.includes(`${list}:*`)).map((list) => `${list}:reread`)
  const all = [...new Set([...topics, ...rereads])]
  return checkPatterns(all) === null ? all : topics
}

/** A tab may be hidden. Outside a browser there is no `document`. */
export const findTab = () => (globalThis as { document?: EventTarget & { hidden: boolean } }).document
