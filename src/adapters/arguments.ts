/**
 * The adapter's command line: `hp-adapter.mjs <name> [key=value...] -- <program> [argument...]`. A list has an argument
 * for each entry, and `key=` if it is empty.
 *
 * The adapter is of the release that has written its arguments, but nodes of other releases parse them too. So an
 * unknown key is passed on, and is no error. Up to release 0.11 it was one, and later options were therefore disguised
 * as patterns of `writes` that no request has.
 */
import { unescape as decodeEscapes } from 'node:querystring'
import { ADAPTER_FILE, ADAPTER_NAMES, type AdaptedCommand, OPTION_ROWS, type Option } from './options.js'

type Pair = [key: string, text: string]

const DISGUISE = 'writes=/#'
/**
 * The disguises that only precede a plain argument. Release 0.11 recognises an adapter by such texts in its file, so
 * they must be spelled out.
 */
const DISGUISED_VALUES = [
  'writes=/#verbatim=',
  'writes=/#keeplocks=',
  'writes=/#scratch=',
  'writes=/#reads=',
  'writes=/#maxbody=',
  'writes=/#times=',
  'writes=/#input=',
  'writes=/#entropy=',
  'writes=/#stdout=',
  'writes=/#keepcache='
]

/**
 * The options that a node of release 0.11 refuses in their plain form. It would then ignore all others too, such as
 * `maxbody`, `verbatim` and `requests`. So these stay disguised for as long as that release runs beside this one.
 */
function disguise(key: string, value: unknown): string[] | null {
  const start = `${DISGUISE}${key}=`
  if (key === 'keepreader') return [DISGUISE + key]
  if (key === 'entropy' || key === 'stdout') return [start + value]
  if (!Array.isArray(value)) return null
  if (key === 'disposable') return ['', ...value].map((entry) => start + encodeURI(entry))
  if (key !== 'subcommands') return null
  // There may be more subcommands than patterns, so they are one text, in pieces.
  return (
    value
      .map(encodeURIComponent)
      .join()
      .match(/.{1,240}/g) ?? []
  ).map((piece) => start + piece)
}

/** Returns the keys and values of arguments in either form. */
function toPairs(given: readonly string[]): Pair[] {
  const subcommands: string[] = []
  const pairs = given.flatMap((argument): Pair[] => {
    const isDisguised = argument.startsWith(DISGUISE)
    const rest = argument.slice(DISGUISE.length)
    const [key, text] = split(rest)
    if (!isDisguised) return [split(argument)]
    if (rest === 'keepreader') return [[rest, 'true']]
    if (rest.startsWith('!/')) return [['writes', rest]]
    if (/^(disposable|inherited)=/.test(rest)) return [[key, decodeEscapes(text)]]
    if (!rest.startsWith('subcommands='))
      return [DISGUISED_VALUES.some((start) => argument.startsWith(start)) ? [key, text] : split(argument)]
    subcommands.push(text)
    return []
  })
  const listed = subcommands.length === 0 ? [] : subcommands.join('').split(',')
  return [...pairs, ...listed.map((entry): Pair => ['subcommands', decodeEscapes(entry)])]
}

function split(argument: string): Pair {
  const [, key = '', text = ''] = /^(\w+)=(.*)$/s.exec(argument) ?? []
  return [key, text]
}

/** Stored programs have these, and a deploy tells the operator that they end. */
const isRetired = (pair: Pair): boolean =>
  /^(inherited|keeplocks|keepcache)=|^(portrule=first|scratch=false)$/.test(pair.join('='))

function decodeValue({ type }: Option, texts: string[]): unknown {
  if (type === 'list') return texts.filter((text) => text !== '')
  const text = texts.at(-1) ?? ''
  if (type === 'switch' && /^(true|false)$/.test(text)) return text === 'true'
  return type === 'number' && /^\d+$/.test(text) ? Number(text) : text
}

/** For these, an empty list or `false` is the same as no option, and has no argument. */
const isUnset = (key: string, value: unknown): boolean =>
  key === 'keepreader' ? !value : Array.isArray(value) && value.length === 0 && key !== 'disposable'

export function toArguments({ name, options, words, unknown = [] }: AdaptedCommand): string[] {
  // The order is fixed, because the arguments are part of the program's hash.
  const pairs = Object.entries(options)
    .filter(([key, value]) => value !== undefined && !isUnset(key, value))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([key, value]) => disguise(key, value) ?? [value].flat().map((entry) => `${key}=${entry}`))
  return [name, ...pairs, ...unknown, '--', ...words]
}

/** The inverse of `toArguments`, of all releases. Returns null for arguments that none can have produced. */
export function parseArguments([given, ...rest]: readonly string[]): AdaptedCommand | null {
  const name = ADAPTER_NAMES.find((each) => each === given)
  const end = rest.indexOf('--')
  if (name === undefined || end < 0 || end === rest.length - 1) return null
  const all = toPairs(rest.slice(0, end))
  const [retired, pairs] = [all.filter(isRetired), all.filter((pair) => !isRetired(pair))]
  if (pairs.some(([key]) => key === '')) return null
  const options: Record<string, unknown> = {}
  for (const [key, row] of OPTION_ROWS) {
    const texts = pairs.flatMap(([each, text]) => (each === key ? text : []))
    if (texts.length === 0) continue
    const value = decodeValue(row, texts)
    if (!row.accepts(value)) return null
    if (!isUnset(key, value)) options[key] = value
  }
  const unknown = pairs.flatMap(([key, text]) => (OPTION_ROWS.has(key) ? [] : `${key}=${text}`))
  const others = { ...(unknown.length > 0 && { unknown }), ...(retired.length > 0 && { retired }) }
  return { name, options, words: rest.slice(end + 1), ...others }
}

/** Returns null for a program without an adapter. */
export const adaptedOf = ({ args: [file, ...args] }: { args: readonly string[] }): AdaptedCommand | null =>
  file === ADAPTER_FILE ? parseArguments(args) : null
