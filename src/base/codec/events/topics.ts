/** Topics, and the patterns by which subscribers choose them. Browsers load this file. See protocols/events.md. */

const PATTERNS_MAX = 32
const PATTERN = /^(?:[\w./:-]{1,200}\*?|\*)$/

/** Returns what is wrong with a subscription's topics, or null. */
export function checkPatterns(patterns: unknown): string | null {
  if (!Array.isArray(patterns) || patterns.length === 0 || patterns.length > PATTERNS_MAX)
    return `name 1 to ${PATTERNS_MAX} topics`
  if (patterns.every((pattern) => typeof pattern === 'string' && PATTERN.test(pattern))) return null
  return 'a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : - and may end with *, which makes it a prefix'
}

/** Returns null for a pattern that names one topic. */
export function prefixOf(pattern: string): string | null {
  return pattern.endsWith('*') ? pattern.slice(0, -1) : null
}
