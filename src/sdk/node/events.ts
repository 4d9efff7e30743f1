import { limits, Refusal } from './api.js'
import { toJson } from './exact-json.js'
import { isTooDeep } from './json.js'

const TOPIC = /^[\w./:-]{1,200}$/
const KEY = /^[0-9a-fA-F]{64}$/

/** Returns what stands before the topic of a private event, or null if there are no users. */
export function encodeReaders(users: string | readonly string[]): string | null {
  const keys: unknown[] = Array.isArray(users) ? [...users] : [users]
  if (!keys.every((key): key is string => typeof key === 'string' && KEY.test(key)))
    throw new Refusal("an event's users must be public keys of 64 hex digits")
  return keys.length === 0 ? null : `~${[...new Set(keys.map((key) => key.toLowerCase()))].sort().join()} `
}

/** An event as the node takes it, in a latin1 string. protocols/events.md has the format. */
export function encodeEvent(topic: string, value: unknown, readers: string): string {
  if (typeof topic !== 'string' || !TOPIC.test(topic)) {
    throw new Refusal('a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -')
  }
  const json = toJson(value)
  if (isTooDeep(json)) throw new Refusal('the event is nested too deeply')
  const line = Buffer.from(`${readers}${topic} ${json}\n`)
  if (line.length > limits.eventBytes) throw new Refusal('the event is too large')
  return line.toString('latin1')
}
