/**
 * The adapter's options and its command line: `hp-adapter.mjs <name> [key=value...] -- <program> [argument...]`. The
 * hp-p2p commands validate the options of contract.json here and encode them as arguments, and main.ts parses them
 * again.
 */
import { unescape as decodeEscapes } from 'node:querystring'
import { DATA_PATHS_MAX, isDataPath } from './data.js'
import { DEFAULT_DISPOSABLE, DISPOSABLE_MAX, isDisposableEntry } from './http/disposable.js'
import { PORT_RULES, type PortRule } from './http/port-choice.js'
import {
  checkPatternIntent,
  decodePattern,
  encodePattern,
  isPathPattern,
  WRITING_PATHS_MAX
} from './http/writing-paths.js'
import { isLocalPath, LOCAL_PATHS_MAX, type PathOptions, placeLocalPaths } from './local.js'

export const ADAPTER_NAMES = ['stdio', 'http'] as const
export type AdapterName = (typeof ADAPTER_NAMES)[number]

/** Where the adapter lies in a program. */
export const ADAPTER_FILE = 'bin/hp-adapter.mjs'
/** The folder beside the state that holds the program's private copy of bin/ (mirror.ts) for ledgers, if /tmp has no room. */
export const MIRROR_FOLDER = 'adapter-program'
/** The folder beside the state that holds a copy of a server's late writes, during one execution. */
export const LATE_FOLDER = 'adapter-late-writes'
/** The contract library's limit for an upload, in MiB. */
export const MAXBODY_MAX = 100
export const LINGER_MS_MAX = 20_000
/** A server gets this many times `timeout` to start, beside the time in which it computes. */
export const START_FACTOR = 3
/** The same with that time, which depends on the machine and its load. */
export const BUSY_START_FACTOR = 12

/** The comments become docs/reference/contract-json.md. */
export interface AdapterOptions {
  /**
   * The seconds that one request may take. A server gets three times as long to start, and twelve times if it is
   * computing. Keep 1.5 × `timeout` + 0.5 s below the network's `exectimeout`. With the default `exectimeout`, the
   * commands therefore warn of a `timeout` above 19.
   */
  timeout: number
  /**
   * The most requests in one ledger. The last quarter is kept for users who have had no request in it. Nodes keep their
   * proposals within the other three quarters, so further requests wait. One that still does not fit gets `not run`
   * (status 503 from `http`, a `contract_error` from `stdio`), and can be sent again.
   */
  requests: number
  /** With `"arguments"`, a message's first line holds further arguments. With `"stdin"`, the default, all of it is standard input. */
  input?: 'stdin' | 'arguments'
  /** What a user's arguments must begin with, as in `["list", "remote add"]`. It needs `"input": "arguments"`. */
  subcommands?: string[]
  /**
   * With `false`, a command runs as in release 0.10: without empty folders, `local` and agreed bytes in libgcrypt, and its reads
   * cannot write at all. A deploy keeps a command that has run that way as it is, unless this is `true`.
   */
  scratch?: boolean
  /** Adds the first 4 KiB of standard error to the answer or the error. That text must be the same on all nodes. */
  stderr: boolean
  /**
   * Restarts the servers for reads whenever the state changes, even if only SQLite databases have changed, and after
   * each read that writes.
   */
  restart: boolean
  /**
   * With `true`, the servers for reads get changed files without a restart, unless they hold them open. That is only right for
   * a server that keeps none of its files in memory.
   */
  keepreader?: boolean
  /** The milliseconds to wait for a program that saves by a timer. */
  linger?: number
  /**
   * The further milliseconds to wait for a save, if a request such as a POST has succeeded and has written nothing. The
   * default is 1000. With `linger` it is 5000, but at most `timeout`. With `shutdown` or `"linger": 0` it is 0.
   */
  overtime?: number
  /** With `true`, the server is shut down gracefully after each ledger that had requests. */
  shutdown?: boolean
  /** With `false`, the program sees each machine's own clock and random bytes, in place of the agreed ones. */
  world?: boolean
  /**
   * With `false`, the server's files keep no modification times, and its responses lose `Last-Modified`. With `true`, they
   * keep them even on nodes without the agreed world. `deploy` sets that if no validator lacks it.
   */
  times?: boolean
  /**
   * The port at which the server takes requests, if it opens several. `PORT` then has this value. Without it, such a
   * server starts only if the choice is clear.
   */
  port?: number
  /**
   * The paths at which GET and the other safe methods always go through a ledger, as in `["/logout", "/confirm/*"]`. Those
   * after a `!` never do, as in `["/*", "!/static/*"]`.
   */
  writes?: string[]
  /**
   * The paths at which a POST runs as a GET does, as in `["/graphql", "/search/*"]`. It takes a ledger only if it turns out
   * to write. The patterns are those of `writes`.
   */
  reads?: string[]
  /**
   * With `false`, nodes unpack a request's body in gzip, refuse other codings, and drop the body of a GET and headers with
   * names such as `order_id`. A deploy keeps a server that has run that way as it is, unless this is `true`.
   */
  verbatim?: boolean
  /**
   * The MiB that a request's body may have if it exceeds a node's `pubmaxsize`. Every such body stays in the ledgers, even
   * if the server refuses it, so anybody who can reach a node can fill the disks faster.
   */
  maxbody?: number
  /**
   * The files, folders and SQLite tables whose changes by a read are thrown away, as in `["state/tmp/", "table:hits"]`. It
   * replaces the default, which is `["cache/", ".cache/", "__pycache__/", "*.log"]`, and lacks `*.log` under `stdio`.
   */
  disposable?: string[]
  /** `deploy` sets this in place of `disposable`, for a network whose earlier adapter threw more away. */
  inherited?: string[]
  /** With `false`, the commands do not compile a Python server's modules, so the server does that at each start. */
  bytecode?: boolean
  /** The files and folders that are not replicated, as in `["bin/log/", "state/server.pid"]`. Under `stdio`, those in the state need `"scratch": true` or `input`. */
  local?: string[]
  /**
   * With `false`, the program has no home folder. Otherwise its home is the state. A deploy keeps a program that has
   * run without one as it is, unless this is `true`.
   */
  home?: boolean
  /** With `true`, installed packages find `data` and `local` from their own location too. Each node then copies them. */
  copypackages?: boolean
  /** The key `data` of contract.json. */
  data?: string[]
  /** `deploy` sets this when it replaces nothing but an older adapter, or when the command names a new port. */
  portrule?: PortRule
  /** `deploy` sets this for a network whose earlier adapter left LMDB's lock files in the state. */
  keeplocks?: boolean
  /** `check` sets this for the run in which it finds out what the program needs. */
  survey?: boolean
  /** `check` sets this to count the server's starts. */
  announce?: boolean
}

/** With the option `announce`, the adapter prints this line before each start of a server. */
export const ANNOUNCEMENT = '[adapter] The server starts.'

export const DEFAULT_OPTIONS: AdapterOptions = { timeout: 5, requests: 1024, stderr: false, restart: false }

export const bodyBytesOf = ({ maxbody = 0 }: Partial<AdapterOptions>): number => maxbody * 2 ** 20

export const disposableOf = ({ disposable, inherited }: Partial<AdapterOptions>): string[] =>
  disposable ?? inherited ?? DEFAULT_DISPOSABLE

/**
 * Nodes parse the arguments too, and up to 0.10 refuse an unknown key. So these lists are passed as patterns of `writes`
 * that no request has: one that says that the list is given, and one for each entry. So is `keepreader`.
 */
const LATER_LISTS = ['disposable', 'inherited'] as const
export const KEEPS_READER = 'writes=/#keepreader'
/** The file of an adapter of release 0.8 or earlier lacks this text. */
export const VERBATIM_ARGUMENT = 'writes=/#verbatim='
export const LOCKS_ARGUMENT = 'writes=/#keeplocks='
export const SCRATCH_ARGUMENT = 'writes=/#scratch='
/** These options are passed as such patterns too, one for each value. */
const LATER_VALUES = [
  VERBATIM_ARGUMENT,
  LOCKS_ARGUMENT,
  'writes=/#reads=',
  'writes=/#maxbody=',
  'writes=/#times=',
  'writes=/#input=',
  SCRATCH_ARGUMENT
]
/** There may be more subcommands than patterns, so their list is passed as one text, in pieces. */
const SUBCOMMANDS = { piece: /.{1,240}/g, length: 24 * 240 }
const joinSubcommands = (list: string[]): string => list.map(encodeURIComponent).join()
/** Each must pass as one of the patterns of `writes`. */
const READS_MAX = { patterns: 32, length: 240 }
const startOf = (list: string): string => `writes=/#${list}=`

/** The budget that an adapter proposes to the node, for a `timeout` in seconds. */
export const budgetMsOf = (timeout: number): number => 1500 * timeout + 500

/**
 * How many of a ledger's `requests` are open to anybody. One message can hold thousands of requests, so the last quarter
 * is reserved for each user's first request.
 */
export const openRequestsOf = (requests: number): number => requests - Math.floor(requests / 4)

export const OPTION_RANGES = new Map([
  ['timeout', [1, 3600]],
  ['requests', [1, 65_536]],
  ['linger', [0, LINGER_MS_MAX]],
  ['overtime', [0, LINGER_MS_MAX]],
  ['port', [1, 65_535]],
  ['maxbody', [1, MAXBODY_MAX]]
])
const SWITCHES = [
  'stderr',
  'restart',
  'keepreader',
  'shutdown',
  'world',
  'times',
  'bytecode',
  'home',
  'copypackages',
  'verbatim',
  'scratch'
]
/** The keys of `adapteroptions` in contract.json. */
export const OPTION_NAMES = [
  ...OPTION_RANGES.keys(),
  ...SWITCHES,
  'writes',
  'reads',
  'disposable',
  'local',
  'input',
  'subcommands'
]
/** The options that only one adapter reads. */
export const READ_ONLY_BY: Partial<Record<string, AdapterName>> = {
  stderr: 'stdio',
  input: 'stdio',
  subcommands: 'stdio',
  scratch: 'stdio',
  restart: 'http',
  keepreader: 'http',
  shutdown: 'http',
  overtime: 'http',
  port: 'http',
  bytecode: 'http',
  writes: 'http',
  reads: 'http',
  maxbody: 'http',
  times: 'http',
  verbatim: 'http'
}

export interface AdaptedCommand {
  name: AdapterName
  options: Partial<AdapterOptions>
  /** The program and its arguments. */
  words: string[]
}

/** Says what is wrong with an option, or returns null. */
export function checkOption(key: string, value: unknown): string | null {
  if (SWITCHES.includes(key)) return typeof value === 'boolean' ? null : `${key} must be true or false`
  if (key === 'input') return value === 'stdin' || value === 'arguments' ? null : 'input must be "stdin" or "arguments"'
  if (key === 'subcommands') {
    const isWords = (each: unknown) => typeof each === 'string' && /^\S+( \S+)*$/.test(each) && !/\p{C}/u.test(each)
    const isList = Array.isArray(value) && value.length > 0 && value.every(isWords)
    return isList && joinSubcommands(value).length <= SUBCOMMANDS.length
      ? null
      : `subcommands must list one or more, such as ["list", "remote add"], in up to ${SUBCOMMANDS.length} characters`
  }
  if (key === 'writes') {
    const isList = Array.isArray(value) && value.length <= WRITING_PATHS_MAX && value.every(isPathPattern)
    return isList
      ? null
      : `writes must list up to ${WRITING_PATHS_MAX} paths as a URL spells them, such as ["/logout", "/confirm/*"]`
  }
  if (key === 'reads') {
    const isPattern = (each: unknown) => isPathPattern(each) && String(each).length <= READS_MAX.length
    return Array.isArray(value) && value.length <= READS_MAX.patterns && value.every(isPattern)
      ? null
      : `reads must list up to ${READS_MAX.patterns} paths as a URL spells them, such as ["/graphql", "/search/*"]`
  }
  if (key === 'disposable') {
    const isList = Array.isArray(value) && value.length <= DISPOSABLE_MAX && value.every(isDisposableEntry)
    return isList
      ? null
      : `disposable must list up to ${DISPOSABLE_MAX} names, paths that begin with state/ or bin/, or tables, such as ["cache/", "*.log", "state/var/tmp/", "table:hits"]`
  }
  if (key === 'local') {
    const isList = Array.isArray(value) && value.length <= LOCAL_PATHS_MAX && value.every(isLocalPath)
    return isList
      ? null
      : `local must list up to ${LOCAL_PATHS_MAX} files or folders without patterns, such as ["state/server.pid", "bin/log/"]`
  }
  const [lowest, highest = 0] = OPTION_RANGES.get(key) ?? []
  if (lowest === undefined) return `it takes only ${OPTION_NAMES.join(', ')}`
  const isRight = typeof value === 'number' && Number.isInteger(value) && value >= lowest && value <= highest
  return isRight ? null : `${key} must be a whole number from ${lowest} to ${highest}`
}

/**
 * The options by which a command's files are deleted from the state. Up to release 0.10, `local` had no such effect under stdio,
 * so a project may keep data there. It takes effect only beside an option that 0.10 did not have.
 */
export const localOfCommand = (options: Partial<AdapterOptions>): PathOptions =>
  (options.scratch ?? options.input !== undefined) ? options : {}

/**
 * Describes the options that are valid, but do not do what their author expects. They are not refused, because a project
 * that has them must still deploy.
 *
 * @param name null for a program without an adapter
 */
export function describeIdleOptions(name: AdapterName | null, options: Partial<AdapterOptions>): string[] {
  const keys = Object.keys(options)
  if (name === null)
    return keys.length === 0 ? [] : ['"adapteroptions" has no effect without an adapter: set "adapter", or remove it']
  const ignored = keys
    .filter((key) => (READ_ONLY_BY[key] ?? name) !== name)
    .map((key) => `"${key}" in "adapteroptions" has no effect with the ${name} adapter: remove it`)
  const unlikely = (['writes', 'reads'] as const).flatMap((key) =>
    (options[key] ?? []).flatMap((pattern) => {
      const reason = checkPatternIntent(pattern)
      return reason === null ? [] : `${JSON.stringify(pattern)} in "${key}" may never match, because ${reason}`
    })
  )
  if (name === 'stdio' && placeLocalPaths(options).inState.length > 0 && localOfCommand(options).local === undefined)
    ignored.push(
      'the files of "local" stay in the state: "scratch": true in "adapteroptions" deletes them after each run'
    )
  if (options.keepreader && options.restart)
    ignored.push('"keepreader" has no effect beside "restart": remove one of them')
  return [...ignored, ...unlikely]
}

export function toArguments({
  name,
  options: {
    data = [],
    writes = [],
    local = [],
    disposable,
    inherited,
    keepreader,
    reads = [],
    verbatim,
    maxbody,
    times,
    keeplocks,
    input,
    scratch,
    subcommands = [],
    ...options
  },
  words
}: AdaptedCommand): string[] {
  const pairs = Object.entries(options).map(([key, value]) => `${key}=${value}`)
  const lists = Object.entries({ data, writes: writes.map(encodePattern), local }).flatMap(([key, paths]) =>
    paths.map((path) => `${key}=${path}`)
  )
  for (const [key, list] of Object.entries({ disposable, inherited }))
    for (const entry of list ? ['', ...list] : []) lists.push(startOf(key) + encodeURI(entry))
  if (keepreader) lists.push(KEEPS_READER)
  for (const pattern of reads) lists.push(startOf('reads') + pattern)
  for (const piece of joinSubcommands(subcommands).match(SUBCOMMANDS.piece) ?? [])
    lists.push(startOf('subcommands') + piece)
  for (const [key, value] of Object.entries({ verbatim, maxbody, times, keeplocks, input, scratch }))
    if (value !== undefined) lists.push(startOf(key) + value)
  return [name, ...lists, ...pairs.sort(), '--', ...words]
}

/** The inverse of `toArguments`. Returns null for arguments that it cannot have produced. */
export function parseArguments([given, ...rest]: readonly string[]): AdaptedCommand | null {
  const name = ADAPTER_NAMES.find((each) => each === given)
  const end = rest.indexOf('--')
  if (name === undefined || end < 0 || end === rest.length - 1) return null
  const options: Record<string, unknown> = {}
  let pairs = rest.slice(0, end).filter((pair) => pair !== KEEPS_READER)
  if (pairs.length < end) options.keepreader = true
  pairs = pairs.map((pair) =>
    LATER_VALUES.some((start) => pair.startsWith(start)) ? pair.replace('writes=/#', '') : pair
  )
  const listOf = (start: string) => pairs.flatMap((pair) => (pair.startsWith(start) ? pair.slice(start.length) : []))
  for (const key of LATER_LISTS) {
    const [head, ...entries] = listOf(startOf(key)).map((entry) => decodeEscapes(entry))
    if (head === undefined) continue
    if (head !== '' || checkOption('disposable', entries) !== null) return null
    options[key] = entries
    pairs = pairs.filter((pair) => !pair.startsWith(startOf(key)))
  }
  const subcommands = listOf(startOf('subcommands')).join('')
  if (subcommands !== '') {
    options.subcommands = subcommands.split(',').map((entry) => decodeEscapes(entry))
    if (checkOption('subcommands', options.subcommands) !== null) return null
    pairs = pairs.filter((pair) => !pair.startsWith(startOf('subcommands')))
  }
  const [data, writes] = [listOf('data='), listOf('writes=').map(decodePattern)]
  for (const [key, list] of Object.entries({ local: listOf('local='), writes, reads: listOf('reads=') })) {
    if (checkOption(key, list) !== null) return null
    if (list.length > 0) options[key] = list
  }
  if (data.length > DATA_PATHS_MAX || !data.every(isDataPath)) return null
  if (data.length > 0) options.data = data
  for (const pair of pairs.filter((each) => !/^(data|writes|reads|local)=/.test(each))) {
    const [, key = '', text = ''] = /^(\w+)=(\w+)$/.exec(pair) ?? []
    if (key === 'keepreader') return null
    if (key === 'portrule' && PORT_RULES.some((rule) => rule === text)) {
      options[key] = text
      continue
    }
    const value = text === 'true' || text === 'false' ? text === 'true' : key === 'input' ? text : Number(text)
    if (!/^(survey|announce|keeplocks)=true$/.test(pair) && checkOption(key, value) !== null) return null
    options[key] = value
  }
  return { name, options, words: rest.slice(end + 1) }
}

/** The defaults of `overtime`. A server with `linger` is known to save by a timer. */
const OVERTIME_MS = { usual: 1000, withLinger: 5000 }

export function overtimeOf({ overtime, linger, shutdown, timeout }: AdapterOptions): number {
  const usualMs = linger === undefined ? OVERTIME_MS.usual : Math.min(OVERTIME_MS.withLinger, 1000 * timeout)
  return Math.min(overtime ?? (linger === 0 || shutdown ? 0 : usualMs), LINGER_MS_MAX - (linger ?? 0))
}
