/**
 * Validates and matches the patterns of the option `writes`. A GET is normally tried as a read
 * first. These patterns name the paths at which it must always go through a ledger instead. A pattern that begins
 * with `!` is an exception, whose paths always stay reads. The option `reads` has the same patterns, for POSTs that
 * are tried as reads.
 */
import { type HttpRequest, isSafe } from './message.ts'

export const WRITING_PATHS_MAX = 64

/** A pattern is spelled as in a request line. */
export const isPathPattern = (pattern: unknown): boolean =>
  typeof pattern === 'string' && /^(\/[!-~]{0,255}|!\/[!-~]{0,252})$/.test(pattern)

/** A route's parameter as web frameworks spell it: `:token`, `<int:id>`, `{id}` or `[id]`. */
const PARAMETER = /(?<=[/=.@-]):[A-Za-z_]\w*|<[^<>]+>|\{[^{}]+\}|(?<=\/)\[[^/]+\](?=\/|$)/g
/** A parameter within a segment, as in `/post-[id]`. In a query, such brackets belong to a name, as in `filter[id]=1`. */
const BRACKETS_IN_PATH = /(?<!\?.*)\[[A-Za-z_]\w*\]/g

/**
 * A parameter matches any text, and not only one segment. To match too much only sends a read through a ledger, whereas
 * to match too little loses a write.
 */
const withWildcards = (pattern: string): string => pattern.replace(PARAMETER, '*').replace(BRACKETS_IN_PATH, '*')

/** Says why a valid pattern probably matches none of the requests that it is meant for, or returns null. */
export function checkPatternIntent(pattern: string): string | null {
  const plain = withWildcards(pattern)
  if (plain.includes('#')) return 'a browser does not send the part from # on: leave it out'
  if (/[\\^|]|\$$|\*\(|\(.*[*+?].*\)|\/\.[*+]|\][*+]|\*\+/.test(plain))
    return 'it is not read as a regular expression: write * for any text, and list each alternative by itself'
  if (/\?(\/|$)/.test(plain)) return 'a ? begins the query: list the path both with and without its optional part'
  if (/^[^?]+\/\*[A-Za-z_]\w*$/.test(pattern))
    return 'a name after a * is plain text: leave out the name of a parameter'
  // Some routers spell a parameter so, but others have such paths, as OData has `/$batch`.
  if (/^[^?]*\$[A-Za-z_]/.test(plain)) return 'a name after a $ is plain text: if it is a parameter, write * for it'
  return null
}

/** Callers choose the text, so this never backtracks as a regular expression would. */
export function matches(pattern: string, text: string): boolean {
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

/** Routers differ in whether they heed case and needless escapes, so neither counts here. */
function normalize(text: string): string {
  const decode = (escaped: string): string => {
    const character = String.fromCharCode(Number.parseInt(escaped.slice(1), 16))
    return /[\w.~@:,-]/.test(character) ? character : escaped
  }
  return text.replace(/%[0-9a-f]{2}/gi, decode).toLowerCase()
}

function splitQuery(target: string): [path: string, query?: string] {
  const at = target.indexOf('?')
  return at < 0 ? [target] : [target.slice(0, at), target.slice(at + 1)]
}

const withoutEndSlash = (path: string): string => (path.endsWith('/') ? path.slice(0, -1) : path)

function matchesTarget(pattern: string, target: string): boolean {
  const [wantedPath, wantedQuery] = splitQuery(pattern)
  const [path, query] = splitQuery(target)
  const isAtPath = matches(wantedPath, path) || matches(withoutEndSlash(wantedPath), withoutEndSlash(path))
  if (wantedQuery === undefined) return isAtPath
  // A `*` may also stand for several fields.
  if (matches(pattern, target)) return true
  if (!isAtPath || query === undefined) return false
  const fields = query.split('&')
  return wantedQuery.split('&').every((wanted) => fields.some((field) => matches(wanted, field)))
}

/**
 * A `*` or a parameter stands for any text. The query counts only for a pattern that has a `?`. Its fields may then come
 * in any order, and among others.
 */
function matchesAny(patterns: readonly string[], target: string): boolean {
  return patterns.some((pattern) => matchesTarget(normalize(withWildcards(pattern)), normalize(target)))
}

/** True if a request for this target must stay a read, whatever it writes. */
export function isExceptedPath(patterns: readonly string[] | undefined, target: string): boolean {
  return matchesAny(patterns?.flatMap((pattern) => (pattern.startsWith('!') ? pattern.slice(1) : [])) ?? [], target)
}

export function isWritingPath(patterns: readonly string[] | undefined, target: string): boolean {
  const named = patterns?.filter((pattern) => !pattern.startsWith('!')) ?? []
  return matchesAny(named, target) && !isExceptedPath(patterns, target)
}

/** @param patterns the option `reads` */
export const isMeantToRead = (
  patterns: readonly string[] | undefined,
  { method, target }: Pick<HttpRequest, 'method' | 'target'>
): boolean => isSafe(method) || (method === 'POST' && isWritingPath(patterns, target))
