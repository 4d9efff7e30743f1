/**
 * Computes the range of events that a validator signs: the lines of an ordinary subscription from a cursor on, and a
 * last line `progress`. If events are lost, the answer is one line `gap`.
 *
 * Invariants:
 * - Validators that hold the same ledgers, and end at the same one, produce the same bytes.
 * - The gateway's hints cannot make a range skip an event that this node has, or hold one back for longer than `recentMs`.
 */
import { type Cursor, formatCursor } from '../../base/codec/events/cursor.ts'
import type { ConfirmQuery } from '../../base/codec/pb/confirm.ts'
import { JSON_LINES } from '../events/by-web-socket.ts'
import { type Choice, choose, type PublicTopics } from '../events/choice.ts'
import { type Chunks, encodeStatus } from '../events/chunks.ts'
import type { EventLog, Reader } from '../events/event-log.ts'
import type { GapCode } from '../events/types.ts'
import { describeUnlisted } from '../events/withheld.ts'
import { CONFIRM_LIMITS } from './limits.ts'
import type { EventsQuestion } from './question.ts'

const GAP_REASONS: Record<GapCode, string> = {
  pruned: 'the validators no longer keep these events',
  missing: 'the validators lack these events',
  forked: "the cursor does not fit the validators' ledgers"
}

export interface Answer {
  cursor: string
  bytes: Uint8Array
  isGap?: boolean
}

/** Who a validator works for. */
export interface Asker extends Omit<Reader, 'masks'> {
  /** Runs CPU work within the asker's share of time. */
  pace<Result>(work: () => Result): Promise<Result>
}

export class EventRanges {
  private readonly log: EventLog
  private readonly chunks: Chunks
  private readonly findPublicTopics: () => PublicTopics | null
  private readonly nowMs: () => number
  private readonly signsUnlisted: () => boolean

  /** @param signsUnlisted false while validators of an older release would sign other bytes */
  constructor(
    log: EventLog,
    chunks: Chunks,
    findPublicTopics: () => PublicTopics | null,
    nowMs: () => number,
    signsUnlisted: () => boolean
  ) {
    this.signsUnlisted = signsUnlisted
    this.log = log
    this.chunks = chunks
    this.findPublicTopics = findPublicTopics
    this.nowMs = nowMs
  }

  /** Returns null if this node is behind the question. */
  async answer(
    question: EventsQuestion,
    { target, holdMs, gapEnd }: ConfirmQuery,
    asker: Asker
  ): Promise<Answer | null> {
    const { log } = this
    const { cursor, after } = question
    const least = Math.max(after, cursor?.seq ?? 0)
    await log.reach(Math.max(least, target), holdMs)
    if (cursor !== null && log.isAwaited(cursor.seq + Number(cursor.count === null))) return null
    const end = await this.#chooseEnd(Math.max(least, target), asker)
    if (cursor !== null && (await this.#isForked(cursor, asker))) {
      return gapOf('forked', await this.cursorAt(await this.#chooseEnd(target, asker), asker))
    }
    if (end < least) return null
    const first = cursor === null ? end + 1 : cursor.seq + Number(cursor.count === null)
    // Only now is the end fixed, so the list is not older than any program whose events are in the range.
    const published = this.findPublicTopics()
    if (published === null) return null
    const choice = choose({ ...question, format: JSON_LINES }, published)
    const { lines, last, loss } = await this.#collect(question, choice, { first, end }, asker)
    if (loss !== undefined && lines.length === 0) {
      if (loss === 'awaited') return null
      const lostTo = Math.min(gapEnd > last ? gapEnd : end, loss === 'pruned' ? log.first - 1 : last + 1)
      // Not every validator knows the time of a lost ledger.
      return gapOf(loss, String(Math.min(lostTo, end)))
    }
    const reached = await this.cursorAt(last, asker)
    // Only the client knows whether its key is one to which events can be addressed.
    const reason = describeUnlisted(choice.patterns, published, false)
    if (reason !== null && last === end && this.signsUnlisted()) {
      const isAddressable = describeUnlisted(choice.patterns, published, true) === null
      lines.push(encodeStatus({ type: 'unlisted', reason, isAddressable }, JSON_LINES))
    }
    lines.push(encodeStatus({ type: 'progress', isLive: last === end, cursor: reached }, JSON_LINES))
    return { cursor: reached, bytes: Buffer.concat(lines) }
  }

  async cursorAt(seq: number, asker: Asker): Promise<string> {
    return formatCursor({ seq, timeMs: await this.#timeOf(seq, asker), count: null })
  }

  async #timeOf(seq: number, asker: Asker): Promise<number | null> {
    return this.log.summaries.timeOf(seq) ?? (await this.log.readTime(seq, { ...asker, masks: [] }))
  }

  async #chooseEnd(target: number, asker: Asker): Promise<number> {
    const { seq } = this.log.head
    if (target >= seq) return seq
    const withheldSinceMs = (await this.#timeOf(target + 1, asker)) ?? 0
    return this.nowMs() - withheldSinceMs <= CONFIRM_LIMITS.recentMs ? target : seq
  }

  async #isForked({ seq, timeMs }: Cursor, asker: Asker): Promise<boolean> {
    const { head } = this.log
    if (timeMs === null) return false
    // Ledger times only rise.
    if (seq > head.seq) return (head.timeMs ?? 0) >= timeMs
    return ((await this.#timeOf(seq, asker)) ?? timeMs) !== timeMs
  }

  /** Gathers the events of whole ledgers, until `end`, a limit, or a lost ledger. */
  async #collect(
    { cursor }: EventsQuestion,
    choice: Choice,
    { first, end }: { first: number; end: number },
    asker: Asker
  ) {
    const { log, chunks } = this
    const { range } = CONFIRM_LIMITS
    const reader = { ...asker, masks: choice.masks }
    const stop = Math.min(end, first + range.ledgers - 1)
    const lines: Buffer[] = []
    let seq = first
    for (let bytes = 0; seq <= stop && bytes < range.bytes; seq++) {
      seq = log.summaries.skipUntimed(seq, stop, reader.masks)
      const find = () => (log.summaries.rulesOut(seq, reader.masks) ? null : log.find(seq))
      while (find() === undefined) {
        asker.signal.throwIfAborted()
        await log.load(seq, reader)
      }
      const ledger = find()
      if (ledger === null) continue
      if (typeof ledger !== 'object') return { lines, last: seq - 1, loss: ledger }
      for (let from = seq === cursor?.seq ? cursor.count : 0; from !== null;) {
        asker.signal.throwIfAborted()
        const index: number = from
        const chunk = await asker.pace(() => chunks.next(ledger, index, choice))
        if (chunk.bytes.length > 0) lines.push(chunk.bytes)
        bytes += chunk.bytes.length
        from = chunk.cursor.count
      }
    }
    return { lines, last: seq - 1 }
  }
}

function gapOf(code: GapCode, cursor: string): Answer {
  return {
    cursor,
    bytes: encodeStatus({ type: 'gap', code, reason: GAP_REASONS[code], cursor }, JSON_LINES),
    isGap: true
  }
}
