/** The adapter's command line: `hp-adapter.mjs <name> [key=value...] -- <program> [argument...]`. */

export const ADAPTER_NAMES = ['stdio', 'http'] as const
export type AdapterName = (typeof ADAPTER_NAMES)[number]

/** Where the adapter lies in a program. */
export const ADAPTER_FILE = 'bin/hp-adapter.mjs'

export interface AdapterOptions {
  /** The seconds that one request may take. */
  timeout: number
  /** The most requests in one ledger. */
  requests: number
  /** stdio: standard error is part of answers and refusals. */
  stderr: boolean
  /** http: a reader starts its server anew for each state, also if only SQLite databases have changed. */
  restart: boolean
}

export const DEFAULT_OPTIONS: AdapterOptions = { timeout: 5, requests: 1024, stderr: false, restart: false }
const HIGHEST = { timeout: 3600, requests: 65_536 }

export interface AdaptedCommand {
  name: AdapterName
  options: Partial<AdapterOptions>
  /** The program and its arguments. */
  words: string[]
}

/** Says what is wrong with an option, or returns null. */
export function findOptionFault(key: string, value: unknown): string | null {
  if (key === 'stderr' || key === 'restart') return typeof value === 'boolean' ? null : `${key} must be true or false`
  if (key !== 'timeout' && key !== 'requests') return `it takes only ${Object.keys(DEFAULT_OPTIONS).join(', ')}`
  const isRight = typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= HIGHEST[key]
  return isRight ? null : `${key} must be a whole number from 1 to ${HIGHEST[key]}`
}

export function toArguments({ name, options, words }: AdaptedCommand): string[] {
  const pairs = Object.entries(options).map(([key, value]) => `${key}=${value}`)
  return [name, ...pairs.sort(), '--', ...words]
}

/** The reverse of `toArguments`. Returns null for anything that it cannot have made. */
export function parseArguments([given, ...rest]: readonly string[]): AdaptedCommand | null {
  const name = ADAPTER_NAMES.find((each) => each === given)
  const end = rest.indexOf('--')
  if (name === undefined || end < 0 || end === rest.length - 1) return null
  const options: Record<string, unknown> = {}
  for (const pair of rest.slice(0, end)) {
    const [, key = '', text = ''] = /^(\w+)=(\w+)$/.exec(pair) ?? []
    const value = text === 'true' || text === 'false' ? text === 'true' : Number(text)
    if (findOptionFault(key, value) !== null) return null
    options[key] = value
  }
  return { name, options, words: rest.slice(end + 1) }
}
