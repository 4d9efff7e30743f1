/**
 * The adapter's command line: `hp-adapter.mjs <name> [key=value...] -- <program> [argument...]`. A list has an argument
 * for each entry, and `key=` if it is empty.
 *
 * The adapter is of the release that has written its arguments, but nodes of other releases parse them too. So an
 * unknown key is passed on, and is no error.
 */
import { unescape as decodeEscapes } from 'node:querystring'
import { ADAPTER_FILE, ADAPTER_NAMES, type AdaptedCommand, OPTION_ROWS, type Option } from './options.ts'

type Pair = [key: string, text: string]

/** There may be more subcommands than a program may have arguments, so they are one text under this key. */
const SUBCOMMAND_LIST = 'subcommandlist'
/** Stored programs of release 0.13 have this for `keepreader=sqlite`. */
const KEEP_FOR_SQLITE = 'keepreaderfor=sqlite'
/** Stored programs of release 0.12 and earlier have some options as patterns of `writes` that no request has. */
const AS_PATTERN =
  /^writes=\/#((?:disposable|entropy|inherited|input|keepcache|keeplocks|maxbody|reads|scratch|stdout|subcommands|times|verbatim)=|keepreader$|!\/)/

function split(argument: string): Pair {
  const [, key = '', text = ''] = /^(\w+)=(.*)$/s.exec(argument) ?? []
  return [key, text]
}

function toPair(argument: string): Pair {
  if (argument === KEEP_FOR_SQLITE) return ['keepreader', 'sqlite']
  if (!AS_PATTERN.test(argument)) return split(argument)
  const rest = argument.slice('writes=/#'.length)
  if (rest === 'keepreader') return [rest, 'true']
  if (rest.startsWith('!')) return ['writes', rest]
  const [key, text] = split(rest)
  if (key === 'subcommands') return [SUBCOMMAND_LIST, text]
  return [key, key === 'disposable' || key === 'inherited' ? decodeEscapes(text) : text]
}

function toPairs(given: readonly string[]): Pair[] {
  const pairs = given.map(toPair)
  // As patterns, the list came in pieces.
  const list = pairs.flatMap(([key, text]) => (key === SUBCOMMAND_LIST ? text : [])).join('')
  const subcommands = list === '' ? [] : list.split(',').map((entry): Pair => ['subcommands', decodeEscapes(entry)])
  return [...pairs.filter(([key]) => key !== SUBCOMMAND_LIST), ...subcommands]
}

/** Stored programs have these, which today's adapter would refuse. */
const isRetired = (pair: Pair): boolean =>
  /^(overtime|restart|inherited|keeplocks|keepcache|scratch)=|^portrule=first$/.test(pair.join('='))

function decodeValue({ type }: Option, texts: string[]): unknown {
  if (type === 'list') return texts.filter((text) => text !== '')
  const text = texts.at(-1) ?? ''
  if (type === 'switch' && /^(true|false)$/.test(text)) return text === 'true'
  return type === 'number' && /^\d+$/.test(text) ? Number(text) : text
}

/** For these, an empty list or `false` is the same as no option, and has no argument. */
const isUnset = (key: string, value: unknown): boolean =>
  key === 'keepreader' ? !value : Array.isArray(value) && value.length === 0 && key !== 'disposable'

function encode(key: string, texts: string[]): string[] {
  if (key === 'subcommands') return [`${SUBCOMMAND_LIST}=${texts.map(encodeURIComponent).join()}`]
  return texts.length === 0 ? [`${key}=`] : texts.map((text) => `${key}=${text}`)
}

export function toArguments({ name, options, words, unknown = [] }: AdaptedCommand): string[] {
  // The order is fixed, because the arguments are part of the program's hash.
  const pairs = Object.entries(options)
    .filter(([key, value]) => value !== undefined && !isUnset(key, value))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([key, value]) => encode(key, [value].flat().map(String)))
  return [name, ...pairs, ...unknown, '--', ...words]
}

/** The inverse of `toArguments`, of all releases. Returns null for arguments that none can have produced. */
export function parseArguments([given, ...rest]: readonly string[]): AdaptedCommand | null {
  const name = ADAPTER_NAMES.find((each) => each === given)
  const end = rest.indexOf('--')
  if (name === undefined || end < 0 || end === rest.length - 1) return null
  const pairs = toPairs(rest.slice(0, end)).filter((pair) => !isRetired(pair))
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
  return { name, options, words: rest.slice(end + 1), ...(unknown.length > 0 && { unknown }) }
}

/** Returns null for a program without an adapter. */
export const adaptedOf = ({ args: [file, ...args] }: { args: readonly string[] }): AdaptedCommand | null =>
  file === ADAPTER_FILE ? parseArguments(args) : null
