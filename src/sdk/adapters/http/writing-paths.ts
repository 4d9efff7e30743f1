/** The option `writes` names the paths at which even a GET changes the state, such as that of a link which logs out. */

export const WRITING_PATHS_MAX = 64

/** A pattern is spelled as in a request line. */
export const isPathPattern = (pattern: unknown): boolean =>
  typeof pattern === 'string' && /^\/[!-~]{0,255}$/.test(pattern)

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

/** A `*` stands for any text. The query counts only for a pattern that has a `?`. */
export function isWritingPath(patterns: readonly string[] | undefined, target: string): boolean {
  const [path = ''] = target.split('?', 1)
  return patterns?.some((pattern) => matches(pattern, pattern.includes('?') ? target : path)) ?? false
}
