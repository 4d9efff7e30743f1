/**
 * Guesses whether a bundler has put a content hash into a static file's name, in which case pages.ts lets browsers
 * cache the file for a year. A false positive shows users a stale file for that long, while a false negative costs one
 * small request. So any name that a person might have written counts as not hashed.
 */

/** Next.js, SvelteKit and Astro promise that nothing below these changes. */
const IMMUTABLE_FOLDER = /^(_next\/static|_app\/immutable|_astro)\//
const BUNDLER_FOLDER = /^(assets|static|_nuxt|chunks)\//
const CODE = /\.(m?js|css|wasm)(\.map)?$/
/** People open these by their address, and data often has a record's id in its name. */
const DOCUMENT = /\.(x?html?|json|xml|txt|csv|pdf|webmanifest)$/i
const UUID = /[0-9a-f]{8}-[0-9a-f]{4}-/i
/** webpack and Parcel: `main.3f2a1b9c.js`, `7.3f2a1b9c.chunk.js`. */
const HEX = /(?:^|[/.-])([0-9a-f]{8,64})(?:\.chunk|\.bundle|\.min)?\.\w+(?:\.map)?$/
/** Vite, Rollup and esbuild: `index-BxK3fa_9.js`, `main-K7QZ2XWB.js`. */
const SHORT = /(?:^_nuxt\/|[^/][.-])([\w-]{8})\.\w+(?:\.map)?$/
const PART = /[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+/g
const DATE_OR_VERSION = /(19|20)\d\d|\d{3}(x|px)|(^|[_-])v\d|[a-z]v\d$/i

/** A number, an abbreviation such as HTML, or letters that can be pronounced. */
function isWord(part: string): boolean {
  if (/^(\d+|[A-Z]{2,4})$/.test(part)) return true
  return part.length > 1 && /[aeiouy]/i.test(part) && !/[^aeiouy]{5}|q[^u]|[jvwxz][jqvxz]/i.test(part)
}

function isRandomHex(token: string): boolean {
  const runs = token.match(PART)?.length ?? 0
  return runs > 3 || (runs === 3 && !/(19|20)\d\d|feb|dec/.test(token))
}

/** @param isLikely the place of the name suggests a bundler */
function isRandomShort(token: string, isLikely: boolean): boolean {
  if (!/[A-Z]/.test(token) || DATE_OR_VERSION.test(token)) return false
  const parts = token.match(PART) ?? []
  const odd = parts.filter((part) => !isWord(part)).length
  return isLikely ? odd > 0 || parts.length > 3 : odd > 0 && parts.length > 2
}

/** @param path below the page's folder, without a leading slash */
export function hasHashedName(path: string): boolean {
  if (IMMUTABLE_FOLDER.test(path)) return true
  const isCode = CODE.test(path)
  const isBundled = BUNDLER_FOLDER.test(path)
  if ((!isCode && !isBundled) || DOCUMENT.test(path) || UUID.test(path)) return false
  const hex = HEX.exec(path)?.[1]
  const short = SHORT.exec(path)?.[1]
  return (hex !== undefined && isRandomHex(hex)) || (short !== undefined && isRandomShort(short, isCode && isBundled))
}
