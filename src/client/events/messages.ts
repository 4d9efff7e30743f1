/** Decodes and validates the JSON lines that a node sends to a subscriber. See protocols/events.md. */

import { parseCursor } from '../../base/codec/events/cursor.ts'
import { decodeText } from '../../base/codec/frames.ts'
import { fitsJsonBounds, type JsonBounds } from '../../base/util/json.ts'
import { orElse } from '../../base/util/thrown.ts'
import { parseExact } from '../../sdk/node/exact-json.ts'

export const SUBSCRIBE_CALL = 2

/** An event that the contract has emitted. */
export interface ContractEvent<Value = unknown> {
  /** The topic that the contract gave to `emit`. */
  topic: string
  /** The JSON value that the contract gave to `emit`. */
  value: Value
  /** The number of the ledger that emitted the event. */
  seq: number
  /** The position among all events of that ledger, from 0. */
  index: number
  /** That ledger's time, in ms since 1970. */
  timeMs: number
  /** Pass it to `subscribe` to resume after this event. */
  cursor: string
}

/** Says that events are lost. `onGap` gets it. */
export interface Gap {
  /** The cause. After `forked`, events that you already got may have been undone. */
  code: 'pruned' | 'missing' | 'forked'
  /** The cause, in words. */
  reason: string
}

export type StreamMessage =
  | ({ type: 'event' } & ContractEvent)
  | ({ type: 'gap'; cursor?: string } & Gap)
  | { type: 'state'; value: unknown; cursor: string; cutOff?: unknown }
  | { type: 'progress'; isLive: boolean; cursor: string }
  | { type: 'behind'; reason: string; cursor?: undefined }
  | { type: 'withheld'; seq: number; cursor?: undefined }
  | { type: 'unlisted'; reason: string; isAddressable: boolean; cursor?: undefined }

/** A state is the largest message. */
const BOUNDS: JsonBounds = { structure: 16 * 1024 * 1024, depth: 1000 }

/** The members that each type must have. */
const MEMBERS = new Map<unknown, Record<string, string>>([
  ['event', { topic: 'string', seq: 'number', index: 'number', timeMs: 'number', cursor: 'string' }],
  ['gap', { code: 'string', reason: 'string' }],
  ['state', { cursor: 'string' }],
  ['progress', { isLive: 'boolean', cursor: 'string' }],
  ['behind', { reason: 'string' }],
  ['withheld', { seq: 'number' }],
  ['unlisted', { reason: 'string', isAddressable: 'boolean' }]
])

/** Leaves out messages of unknown types. Returns null if any is malformed. */
export function decodeMessages(part: Uint8Array): StreamMessage[] | null {
  const messages: StreamMessage[] = []
  const lines = decodeText(part).split('\n')
  if (lines.pop() !== '') return null
  for (const line of lines) {
    const fields = tryParse(line) as Record<string, unknown> | null
    if (typeof fields?.type !== 'string') return null
    const members = MEMBERS.get(fields.type)
    if (members === undefined) continue
    const { cursor, bytes } = fields
    if (Object.entries(members).some(([name, type]) => typeof fields[name] !== type)) return null
    if (cursor !== undefined && (typeof cursor !== 'string' || parseCursor(cursor) === null)) return null
    if (fields.type === 'state' && bytes !== undefined) {
      fields.value = decodeBase64(bytes)
      if (fields.value === null) return null
    }
    messages.push(fields as StreamMessage)
  }
  return messages
}

const tryParse = (line: string): unknown => (fitsJsonBounds(line, BOUNDS) ? orElse(() => parseExact(line), null) : null)

function decodeBase64(text: unknown): Uint8Array | null {
  if (typeof text !== 'string') return null
  return orElse(() => Uint8Array.from(atob(text), (character) => character.charCodeAt(0)), null)
}
