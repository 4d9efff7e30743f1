import { limits, Refusal } from './api.js'
import { toJson } from './exact-json.js'
import { isTooDeep } from './json.js'

const TOPIC = /^[\w./:-]{1,200}$/

/** An event as the node takes it, in a latin1 string. protocols/events.md has the format. */
export function encodeEvent(topic: string, value: unknown): string {
  if (typeof topic !== 'string' || !TOPIC.test(topic)) {
    throw new Refusal('a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -')
  }
  const json = toJson(value)
  if (isTooDeep(json)) throw new Refusal('the event is nested too deeply')
  const line = Buffer.from(`${topic} ${json}\n`)
  if (line.length > limits.eventBytes) throw new Refusal('the event is too large')
  return line.toString('latin1')
}
