/**
 * Validates and matches the patterns of the option `writes`. A GET is normally served as a read, whose writes are
 * discarded. These patterns name the paths at which it must go through a ledger instead, such as a logout link.
 */

export const WRITING_PATHS_MAX = 64

/** A pattern is spelled as in a request line. */
export const isPathPattern = (pattern: unknown): boolean =>
  typeof pattern === 'string' && /^\/[!-~]{0,255}$/.test(pattern)

/** A route's parameter as web frameworks spell it: `:token`, `<int:id>`, `{id}` or `[id]`. */
const PARAMETER = /(?<=[/=.@-]):[A-Za-z_]\w*|<[^<>]+>|\{[^{}]+\}|(?<=\/)\[[^/]+\](?=\/|$)/g

/**
 * A parameter matches any text, and not only one segment. To match too much only sends a read through a ledger, whereas
 * to match too little loses a write.
 */
const withWildcards = (pattern: string): string => pattern.replace(PARAMETER, '*')

/** Says why a valid pattern probably matches none of the requests that it is meant for, or returns null. */
export function checkPatternIntent(pattern: string): string | null {
  const plain = withWildcards(pattern)
  if (plain.includes('#')) return 'a browser does not send the part from # on: leave it out'
  if (/[\\^|]|\$$|\*\(|\(.*[*+?].*\)|\/\.[*+]|\][*+]|\*\+/.test(plain))
    return 'it is not read as a regular expression: write * for any text, and list each alternative by itself'
  if (/\?(\/|$)/.test(plain)) return 'a ? begins the query: list the path both with and without its optional part'
  if (/^[^?]+\/\*[A-Za-z_]\w*$/.test(pattern))
    return 'a name after a * is plain text: leave out the name of a parameter'
  return null
}

/** Callers choose the text, so this never backtracks as a regular expression would. */
function matches(pattern: string, text: string): boolean {
  const [first = '', ...others] = pattern.split('*')
  const last = others.pop()
  if (last === undefined) return text === first
  if (!text.startsWith(first)) return false
  let at = first.length
  for (const part of others) {
    const found = text.indexOf(part, at)
    if (found < 0) return false
    at = found + part.length
  }
  return text.length - last.length >= at && text.endsWith(last)
}

/** A `*` or a parameter stands for any text. The query counts only for a pattern that has a `?`. */
export function isWritingPath(patterns: readonly string[] | undefined, target: string): boolean {
  const [path = ''] = target.split('?', 1)
  return (
    patterns?.map(withWildcards).some((pattern) => matches(pattern, pattern.includes('?') ? target : path)) ?? false
  )
}
