import { limits, Refusal } from './api.ts'
import { toJson } from './exact-json.ts'
import { isTooDeep } from './json.ts'

const TOPIC = /^[\w./:-]{1,200}$/
const KEY = /^[0-9a-fA-F]{64}$/

/** A key with the comma or tilde before it. */
export const KEY_BYTES = 65

export function checkKey(key: unknown): string {
  if (typeof key !== 'string' || !KEY.test(key))
    throw new Refusal("an event's users must be public keys of 64 hex digits")
  return key.toLowerCase()
}

const keysPerLine = (event: string): number => Math.floor((limits.eventBytes - event.length - 1) / KEY_BYTES)

/** The size of what `addressEvent` returns for so many keys. It is infinite if the event is too large. */
export function bytesToAddress(keys: number, event: string): number {
  return keys && keys * KEY_BYTES + Math.ceil(keys / Math.max(0, keysPerLine(event))) * (event.length + 1)
}

export function encodePrivateEvent(users: string | readonly string[], topic: string, value: unknown): string[] {
  const keys = Array.from(Array.isArray(users) ? users : [users], checkKey)
  return keys.length === 0 ? [] : addressEvent(keys, encodeEvent(topic, value))
}

/** Returns as many lines as the keys need. Each user is named in one of them, and so gets the event once. */
export function addressEvent(readers: Iterable<string>, event: string): string[] {
  const keys = [...new Set(readers)].sort()
  if (keys.length === 0) return []
  const perLine = keysPerLine(event)
  if (perLine < 1) throw new Refusal('the event is too large')
  const count = Math.ceil(keys.length / perLine)
  if (count * event.length > limits.allEventBytes) throw new Refusal('too many events in one ledger')
  return Array.from({ length: count }, (_, at) => `~${keys.slice(at * perLine, (at + 1) * perLine).join()} ${event}`)
}

export function encodeEvent(topic: string, value: unknown): string {
  const line = formatEvent(topic, value)
  if (line.length > limits.eventBytes) throw new Refusal('the event is too large')
  return line
}

/** An event of any size in the format of protocols/events.md, as a latin1 string. */
export function formatEvent(topic: string, value: unknown): string {
  if (typeof topic !== 'string' || !TOPIC.test(topic)) {
    throw new Refusal('a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -')
  }
  const json = toJson(value)
  if (isTooDeep(json)) throw new Refusal('the event is nested too deeply')
  return Buffer.from(`${topic} ${json}\n`).toString('latin1')
}
