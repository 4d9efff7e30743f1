/**
 * The record of how each call of `collect` and `median` has ended in one execution, with which `hp-p2p replay` repeats
 * the execution alone. It is written as private events for a key that nobody can have. So every release of the node
 * agrees on it, stores it and keeps it from users, without knowing what it is. protocols/messages.md has the format.
 *
 * The record is part of the result. It must therefore hold nothing in which nodes with equal states and answers differ,
 * such as who was silent. Each call books its room in the outputs, so that no later event can crowd it out.
 */
import { parseJson } from './json.ts'

/** A median, each validator's JSON text or null, or the text of a refusal. */
export type Entry = number | (string | null)[] | string

const NOBODY = '0'.repeat(64)
/** `emitTo` names each key once, so no user's input can make it write this. */
export const RECORD_HEAD = `~${NOBODY},${NOBODY} party `
const PART_CHARACTERS = 60_000
const PART = new RegExp(`.{1,${PART_CHARACTERS}}`, 'g')

/** What an entry adds to the record's JSON. */
export function bytesOfEntry(topic: string, entry: Entry): number {
  return topic.length + '{"":}'.length + Buffer.byteLength(JSON.stringify(entry))
}

/** The room among the events for a record with this much JSON. */
export function roomOfRecord(jsonBytes: number): { bytes: number; events: number } {
  const characters = 4 * Math.ceil(jsonBytes / 3)
  const events = Math.ceil(characters / PART_CHARACTERS)
  return { bytes: characters + events * `${RECORD_HEAD}""\n`.length, events }
}

/** Returns the lines of the events. */
export function encodeRecord(entries: ReadonlyMap<string, Entry>): string[] {
  if (entries.size === 0) return []
  // Calls that overlap end in any order.
  const sorted = [...entries].sort(([a], [b]) => (a < b ? -1 : 1))
  const base64 = Buffer.from(JSON.stringify(Object.fromEntries(sorted))).toString('base64')
  return Array.from(base64.matchAll(PART), ([part]) => `${RECORD_HEAD}"${part}"\n`)
}

/** Returns the entries by their topics. Validators have agreed on them, but an audit does not trust those. */
export function decodeRecord(base64: string): Map<string, unknown> {
  return new Map(Object.entries(Object(parseJson(Buffer.from(base64, 'base64').toString()))))
}
