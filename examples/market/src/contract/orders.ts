import { Refusal } from 'hp-p2p/contract'
import * as v from 'valibot'
import { LIMITS, type Order } from '../types.ts'

/**
 * Control characters, invisible ones, those that reorder the text around them, and halves of characters. They are listed
 * by number, because classes such as \p{L} grow with each version of Node.js, and nodes would then differ.
 */
const UNSEEN = /[^ -~\xa1-\u{10ffff}]|[\xad\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff\ud800-\udfff]/u

const text = (what: string, least: number, most: number) => {
  const rule = `${what} needs ${least} to ${most} visible characters`
  const isVisible = (given: string) => !UNSEEN.test(given)
  return v.pipe(v.string(rule), v.trim(), v.minLength(least, rule), v.maxLength(most, rule), v.check(isVisible, rule))
}

const whole = (what: string, least = 1, most = 1_000_000_000) => {
  const rule = `${what} must be a whole number from ${least} to ${most}`
  return v.pipe(v.number(rule), v.integer(rule), v.minValue(least, rule), v.maxValue(most, rule))
}

const name = text('A name', 1, LIMITS.name)
const keyRule = 'A public key has 64 hex digits'
const key = v.pipe(v.string(keyRule), v.trim(), v.regex(/^[0-9a-fA-F]{64}$/, keyRule), v.toLowerCase())
const coins = whole('An amount')
const seconds = whole('The time in seconds', LIMITS.seconds.least, LIMITS.seconds.most)
const missing = ({ expected }: { expected: string }) => `The order lacks ${expected}`

const schema = v.variant(
  'do',
  [
    v.object({ do: v.literal('join'), name }, missing),
    v.object({ do: v.literal('pay'), to: name, coins, note: v.optional(text('A note', 0, LIMITS.text), '') }, missing),
    v.object({ do: v.literal('sell'), title: text('A title', 1, LIMITS.text), price: coins, seconds }, missing),
    v.object({ do: v.literal('bid'), lot: whole('A lot'), coins }, missing),
    v.object({ do: v.literal('invite'), key, label: text('A label', 1, LIMITS.name) }, missing),
    v.object({ do: v.literal('link'), name }, missing),
    v.object({ do: v.literal('revoke'), key }, missing)
  ],
  'Send "view", or an object whose "do" is join, pay, sell or bid, or for devices invite, link or revoke'
)

const bound = v.optional(v.number(), Number.MAX_SAFE_INTEGER)
const pageSchema = v.object({
  list: v.picklist(['activity', 'closedLots']),
  after: v.optional(v.object({ id: bound, closes: bound }), {}),
  limit: v.optional(whole('A limit', 1, 500), 50)
})
export type Page = v.InferOutput<typeof pageSchema>

/** Returns null unless the message asks for a page of a live list. */
export function parsePage(message: unknown): Page | null {
  if (!v.is(v.object({ list: v.string() }), message)) return null
  const parsed = v.safeParse(pageSchema, message, { abortEarly: true })
  if (!parsed.success) throw new Refusal(parsed.issues[0].message)
  return parsed.output
}

export function parseOrder(message: unknown): Order {
  const parsed = v.safeParse(schema, message, { abortEarly: true })
  if (!parsed.success) throw new Refusal(parsed.issues[0].message)
  return parsed.output
}
