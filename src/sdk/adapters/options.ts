/** The adapter's command line: `hp-adapter.mjs <name> [key=value...] -- <program> [argument...]`. */
import { DATA_PATHS_MAX, isDataPath } from './data.js'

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
  /** The milliseconds to wait for a program that saves by a timer. Without it, the adapter guesses. */
  linger?: number
  /** http: the server is stopped in order after each ledger with requests. */
  shutdown?: boolean
  /** With false, the program sees each machine's own clock and random bytes. */
  world?: boolean
  /** The key `data` of contract.json. */
  data?: string[]
  /** `check` sets this for the run in which it finds out what the program needs. */
  survey?: boolean
}

export const DEFAULT_OPTIONS: AdapterOptions = { timeout: 5, requests: 1024, stderr: false, restart: false }
const RANGES = new Map([
  ['timeout', [1, 3600]],
  ['requests', [1, 65_536]],
  ['linger', [0, 20_000]]
])
const SWITCHES = ['stderr', 'restart', 'shutdown', 'world']

export interface AdaptedCommand {
  name: AdapterName
  options: Partial<AdapterOptions>
  /** The program and its arguments. */
  words: string[]
}

/** Says what is wrong with an option, or returns null. */
export function findOptionFault(key: string, value: unknown): string | null {
  if (SWITCHES.includes(key)) return typeof value === 'boolean' ? null : `${key} must be true or false`
  const [lowest, highest = 0] = RANGES.get(key) ?? []
  if (lowest === undefined) return `it takes only ${[...RANGES.keys(), ...SWITCHES].join(', ')}`
  const isRight = typeof value === 'number' && Number.isInteger(value) && value >= lowest && value <= highest
  return isRight ? null : `${key} must be a whole number from ${lowest} to ${highest}`
}

export function toArguments({ name, options: { data = [], ...options }, words }: AdaptedCommand): string[] {
  const pairs = Object.entries(options).map(([key, value]) => `${key}=${value}`)
  return [name, ...data.map((path) => `data=${path}`), ...pairs.sort(), '--', ...words]
}

/** The reverse of `toArguments`. Returns null for anything that it cannot have made. */
export function parseArguments([given, ...rest]: readonly string[]): AdaptedCommand | null {
  const name = ADAPTER_NAMES.find((each) => each === given)
  const end = rest.indexOf('--')
  if (name === undefined || end < 0 || end === rest.length - 1) return null
  const options: Record<string, unknown> = {}
  const pairs = rest.slice(0, end)
  const data = pairs.flatMap((pair) => (pair.startsWith('data=') ? pair.slice('data='.length) : []))
  if (data.length > DATA_PATHS_MAX || !data.every(isDataPath)) return null
  if (data.length > 0) options.data = data
  for (const pair of pairs.filter((each) => !each.startsWith('data='))) {
    const [, key = '', text = ''] = /^(\w+)=(\w+)$/.exec(pair) ?? []
    const value = text === 'true' || text === 'false' ? text === 'true' : Number(text)
    if (pair !== 'survey=true' && findOptionFault(key, value) !== null) return null
    options[key] = value
  }
  return { name, options, words: rest.slice(end + 1) }
}
