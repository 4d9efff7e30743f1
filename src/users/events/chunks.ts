/**
 * Encodes a ledger's events into chunks of wire messages. Many subscribers usually want the same topics, so each chunk
 * is encoded once and cached. The text is handled as latin1, which passes the contract's UTF-8 through unchanged.
 */

import { type Cursor, formatCursor } from '../../base/codec/events/cursor.ts'
import { BoundedMap } from '../../base/util/collections/bounded-map.ts'
import type { Choice } from './choice.ts'
import type { LedgerEvents } from './ledger-events.ts'
import type { Status, StreamFormat } from './types.ts'

/** A subscriber gets about this much at a time, which bounds what a slow one holds. */
export const CHUNK_BYTES = 16 * 1024
const SHARED_CHUNKS = 1024
const SHARED_BYTES = 8 * 1024 * 1024
const KEPT_SELECTIONS = 32

export interface Chunk {
  bytes: Buffer
  /** The subscriber's cursor after this chunk. */
  cursor: Cursor
}

/** Writes events as messages, once for all subscribers who have made the same choice. */
export class Chunks {
  readonly #shared = new BoundedMap<string, Chunk>(SHARED_CHUNKS, {
    max: SHARED_BYTES,
    of: ({ bytes }) => bytes.length
  })
  /** The chosen events that did not fit into a chunk, by the next chunk's key. Selecting them goes through the whole ledger. */
  readonly #left = new BoundedMap<string, Uint32Array>(KEPT_SELECTIONS)

  /** The next chosen events of a ledger, from the index `from` on. */
  next(ledger: LedgerEvents, from: number, choice: Choice): Chunk {
    // A chunk is shared only among users who may read the same private events.
    const audience = `${ledger.seq} ${ledger.audienceOf(choice.user)} ${choice.key}`
    const key = `${from} ${audience}`
    const shared = this.#shared.get(key)
    if (shared !== undefined) return shared
    const indexes = this.#left.get(key) ?? ledger.select(choice, from)
    const chunk = encodeChunk(ledger, indexes, choice)
    const { count } = chunk.cursor
    this.#left.delete(key)
    if (count !== null) this.#left.set(`${count} ${audience}`, indexes.subarray(indexes.indexOf(count - 1) + 1))
    this.#shared.set(key, chunk)
    return chunk
  }
}

function encodeChunk(ledger: LedgerEvents, indexes: Uint32Array, choice: Choice): Chunk {
  const { seq, timeMs, lines } = ledger
  let text = ''
  let count: number | null = null
  for (const index of indexes) {
    const line = lines[index] as string
    const space = line.indexOf(' ')
    const after = index + 1 < lines.length ? index + 1 : null
    const cursor = formatCursor({ seq, timeMs, count: after })
    // A topic needs no escapes, and the execution would have failed had the value not been JSON.
    const event = `"topic":"${line.slice(0, space)}","value":${line.slice(space + 1)}`
    const place = `"seq":${seq},"index":${index},"timeMs":${timeMs},"cursor":"${cursor}"`
    text += choice.format.encode('event', cursor, `{"type":"event",${event},${place}}`, ledger.isPrivate(index))
    if (text.length < CHUNK_BYTES) continue
    count = after
    break
  }
  return { bytes: Buffer.from(text, 'latin1'), cursor: { seq, timeMs, count } }
}

export function encodeStatus(status: Status, format: StreamFormat): Buffer {
  const json = Buffer.from(JSON.stringify(status)).toString('latin1')
  return Buffer.from(format.encode(status.type, 'cursor' in status ? status.cursor : undefined, json), 'latin1')
}
