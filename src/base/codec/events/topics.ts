/** Topics, and the patterns by which subscribers choose them. Browsers load this file. See protocols/events.md. */

const PATTERNS_MAX = 32
const PATTERN = /^(?:[\w./:-]{1,200}\*?|\*)$/
const SUFFIX = /^\*[\w./:-]{1,200}$/

const isPattern = (value: unknown): value is string => typeof value === 'string' && PATTERN.test(value)

/** Returns what is wrong with a subscription's topics, or null. */
export function checkPatterns(patterns: unknown): string | null {
  if (!Array.isArray(patterns) || patterns.length === 0 || patterns.length > PATTERNS_MAX)
    return `name 1 to ${PATTERNS_MAX} topics`
  if (patterns.every(isPattern)) return null
  return 'a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : - and may end with *, which makes it a prefix'
}

/** Returns null for a pattern that names one topic. */
export function prefixOf(pattern: string): string | null {
  return pattern.endsWith('*') ? pattern.slice(0, -1) : null
}

/** @param other a topic, or a pattern all of whose topics must match */
export function covers(pattern: string, other: string): boolean {
  const prefix = prefixOf(pattern)
  return prefix === null ? other === pattern : other.startsWith(prefix)
}

/** A list of public topics also takes suffixes, for signals such as `*:reread` that every live list may get. */
export const isPublicPattern = (value: unknown): value is string =>
  isPattern(value) || (typeof value === 'string' && SUFFIX.test(value))

export const suffixOf = (pattern: string): string | null => (SUFFIX.test(pattern) ? pattern.slice(1) : null)

export function isListed(publicPatterns: readonly string[], topic: string): boolean {
  return publicPatterns.some((each) => covers(each, topic) || (each[0] === '*' && topic.endsWith(each.slice(1))))
}
