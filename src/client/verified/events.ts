/**
 * Serves a `Feed` at an untrusted node, by asking for one signed range of events after another. Each range begins at
 * the feed's cursor, which only signed messages move, so the node cannot omit an event.
 *
 * The node's ordinary stream only says when to ask. A node that withholds it gains no more than `POLL_MS.most`.
 */
import { parseCursor } from '../../base/codec/events/cursor.ts'
import { answerOfRead, toLine } from '../../base/codec/frames.ts'
import { Changes } from '../../base/util/collections/changes.ts'
import { pause } from '../../base/util/pause.ts'
import { type Age, startAge } from '../age.ts'
import type { Calls } from '../calls/calls.ts'
import { HotPocketClientError } from '../errors.ts'
import { decodeMessages, type StreamMessage, SUBSCRIBE_CALL } from '../events/messages.ts'
import { decodeAnswer, encodeMessage } from '../frames.ts'
import type { Seen } from '../seen.ts'
import type { Confirmer } from './confirmer.ts'

/** The time between two questions. The least also paces the reads of a live value. */
const POLL_MS = { least: 1000, most: 15_000 }
const BEHIND: StreamMessage = { type: 'behind', reason: 'a validator that has signed lacks recent ledgers' }

export interface VerifiedFeed {
  topics: readonly string[]
  read: Uint8Array | null
  /** Asks for the message `withheld`. */
  withheld?: true
  isAnonymous?: boolean
  seen: Seen
  cursor(): string | null
  /** @param age counts from the question, because the node may have held the answer back */
  take(messages: StreamMessage[], bytes: number, age: Age): void
  /** The validators have signed an answer to `read` that is no state, or that a topic can have no events. */
  fail(error: HotPocketClientError): void
  /** The node has proven nothing. */
  retry(reason: string): void
  loss(error: HotPocketClientError): void
}

/** Returns a function that stops it. */
export function followVerified(calls: Calls, confirmer: Confirmer, feed: VerifiedFeed): () => void {
  const stopping = new AbortController()
  const { signal } = stopping
  const hints = new Changes()
  let isDue = false
  let withheldSeq = Infinity
  const ended = (): void => feed.retry(`${calls.url} has ended a subscription`)
  const cancel = calls.open(SUBSCRIBE_CALL, encodeMessage({ topics: feed.topics, withheld: true }), {
    part: (part) => {
      for (const message of decodeMessages(part) ?? []) {
        if (message.type !== 'withheld') isDue ||= message.type !== 'progress'
        else if (feed.withheld) withheldSeq = message.seq
      }
      if (isDue) hints.notify()
    },
    answer: ended,
    refusal: ended,
    loss: feed.loss
  })
  // The node's word only causes a read. It waits for a signed cursor, or a false number would stall all reads.
  const take: VerifiedFeed['take'] = (messages, bytes, age) => {
    if (withheldSeq <= (parseCursor(messages.at(-1)?.cursor ?? '')?.seq ?? 0)) {
      messages.unshift({ type: 'withheld', seq: withheldSeq })
      withheldSeq = Infinity
    }
    feed.take(messages, bytes, age)
  }
  const poll = async (): Promise<void> => {
    for (let restMs = 0; !signal.aborted;) {
      if (feed.read !== null && feed.cursor() === null) await readState(confirmer, feed, feed.read, signal)
      const askedMs = performance.now()
      isDue = false
      if (await readEvents(confirmer, { ...feed, take }, signal)) continue
      if (restMs > 0) await pause(Math.max(0, askedMs + restMs - performance.now()), signal)
      if (!isDue && !signal.aborted) await hints.next(askedMs + POLL_MS.most, signal)
      // A question that no event has caused must not delay the next event.
      restMs = isDue ? POLL_MS.least : 0
    }
  }
  poll().catch((error: Error) => signal.aborted || feed.retry(error.message))
  return () => {
    stopping.abort()
    cancel()
  }
}

async function readState(
  confirmer: Confirmer,
  feed: VerifiedFeed,
  read: Uint8Array,
  signal: AbortSignal
): Promise<void> {
  const age = startAge()
  const { bytes, cursor, seq, staleMs } = await confirmer.ask({ after: feed.seen.seq }, toLine(read), signal)
  signal.throwIfAborted()
  try {
    const mark = staleMs > 0 && { cutOff: { seq, ageMs: staleMs } }
    feed.take([{ type: 'state', value: decodeAnswer(answerOfRead(bytes)), cursor, ...mark }], bytes.length, age)
  } catch (error) {
    if (error instanceof HotPocketClientError) feed.fail(error)
    throw error
  }
}

/** Returns true if the range has ended early, so that more follows at once. */
async function readEvents(confirmer: Confirmer, feed: VerifiedFeed, signal: AbortSignal): Promise<boolean> {
  const cursor = feed.cursor()
  // After a fork, the client has seen ledgers that no validator has. A cursor must still get its gap.
  const after = cursor === null ? feed.seen.seq : 0
  const age = startAge()
  const { bytes, staleMs } = await confirmer.ask({ topics: feed.topics, cursor, after }, null, signal)
  signal.throwIfAborted()
  const messages = decodeMessages(bytes)
  if (messages === null) throw new Error('the validators have signed a malformed event')
  const unlisted = messages.find((message) => message.type === 'unlisted')
  if (unlisted !== undefined) messages.splice(messages.indexOf(unlisted), 1)
  if (unlisted !== undefined && !feed.withheld && (feed.isAnonymous || !unlisted.isAddressable)) {
    const events = messages.filter(({ type }) => type === 'event')
    if (events.length > 0) feed.take(events, bytes.length, age)
    feed.fail(new HotPocketClientError('refused', unlisted.reason))
    return false
  }
  const last = messages.at(-1)
  const isComplete = last?.type === 'progress' && last.isLive
  // A cursor must not pass a gap before the state that makes up for it.
  if (last?.type === 'gap' && feed.read !== null) delete last.cursor
  if (last?.type === 'progress' && staleMs > 0) messages.splice(-1, 1, { ...last, isLive: false }, BEHIND)
  feed.take(messages, bytes.length, age)
  return !isComplete
}
