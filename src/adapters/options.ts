/**
 * The adapter's options. Each has a row in `OPTIONS`: its type, its validation,
 * the command line (arguments.ts) and the reference are derived from that table. A changed default needs a row in
 * src/cli/project/adapters/changed-defaults.ts.
 */
import { DATA_PATHS_MAX, isDataPath } from './data.ts'
import { DEFAULT_DISPOSABLE, DISPOSABLE_MAX, isDisposableEntry } from './http/disposable.ts'
import { PORT_RULES } from './http/port-choice.ts'
import { checkPatternIntent, isPathPattern, WRITING_PATHS_MAX } from './http/writing-paths.ts'
import { isLocalPath, LOCAL_PATHS_MAX } from './local.ts'

export const ADAPTER_NAMES = ['stdio', 'http'] as const
export type AdapterName = (typeof ADAPTER_NAMES)[number]

/** Where the adapter lies in a program. */
export const ADAPTER_FILE = 'bin/hp-adapter.mjs'
/** The folder beside the state that holds the program's private copy of bin/ (mirror.ts) for ledgers, if /tmp has no room. */
export const MIRROR_FOLDER = 'adapter-program'
/** The contract library's limit for an upload, in MiB. */
export const MAXBODY_MAX = 100
export const LINGER_MS_MAX = 20_000
/** A server gets this many times `timeout` to start, beside the time in which it computes. */
export const START_FACTOR = 3
/** The same with that time, which depends on the machine and its load. */
export const BUSY_START_FACTOR = 12

/** With the option `announce`, the adapter prints this line before each start of a server. */
export const ANNOUNCEMENT = '[adapter] The server starts.'

/** The stdio adapter logs this before the list of what a read has tried to change. */
export const READ_WRITES = '[adapter] Note: nothing is saved of what this read writes to '
export const STILL_COPYING =
  'this read needs a copy of the state, which is not ready: ask again, or send a request if it changes data'

const READS_MAX = { patterns: 32, length: 240 }
const SUBCOMMANDS_CHARS_MAX = 24 * 240

/** The values that an option takes. */
interface Kind<Value = unknown> {
  type: 'switch' | 'number' | 'word' | 'list'
  accepts(value: unknown): value is Value
  /** Completes "NAME must". */
  must: string
  range?: [number, number]
}

export interface Option extends Kind {
  /** Set if only one adapter reads it. */
  adapter?: AdapterName
  default?: number | boolean
  /** The commands set it, and `adapteroptions` cannot. */
  isInternal?: true
}

const SWITCH: Kind<boolean> = {
  type: 'switch',
  accepts: (value) => typeof value === 'boolean',
  must: 'be true or false'
}

const between = (lowest: number, highest: number): Kind<number> => ({
  type: 'number',
  range: [lowest, highest],
  accepts: (value): value is number =>
    typeof value === 'number' && Number.isInteger(value) && value >= lowest && value <= highest,
  must: `be a whole number from ${lowest} to ${highest}`
})

const oneOf = <Word extends string>(...words: Word[]): Kind<NoInfer<Word>> => ({
  type: 'word',
  accepts: (value): value is Word => words.some((word) => word === value),
  must: `be ${words.map((word) => `"${word}"`).join(' or ')}`
})

const listOf = (most: number, isEntry: (entry: unknown) => boolean, entries: string): Kind<string[]> => ({
  type: 'list',
  accepts: (value): value is string[] => Array.isArray(value) && value.length <= most && value.every(isEntry),
  must: `list up to ${most} ${entries}`
})

const DISPOSABLE = listOf(
  DISPOSABLE_MAX,
  isDisposableEntry,
  'names, paths that begin with state/ or bin/, or tables, such as ["cache/", "*.log", "state/var/tmp/", "table:hits"]'
)

const isSubcommand = (each: unknown) => typeof each === 'string' && /^\S+( \S+)*$/.test(each) && !/\p{C}/u.test(each)
const SUBCOMMANDS: Kind<string[]> = {
  type: 'list',
  accepts: (value): value is string[] =>
    Array.isArray(value) &&
    value.length > 0 &&
    value.every(isSubcommand) &&
    value.map(encodeURIComponent).join().length <= SUBCOMMANDS_CHARS_MAX,
  must: `list one or more, such as ["list", "remote add"], in up to ${SUBCOMMANDS_CHARS_MAX} characters`
}

/** The comments become docs/reference/contract-json.md. */
export const OPTIONS = {
  /**
   * The seconds that one request may take. A server gets three times as long to start, and twelve times if it is
   * computing. Keep 1.5 × `timeout` + 0.5 s below the network's `exectimeout`. With the default `exectimeout`, the
   * commands therefore warn of a `timeout` above 19.
   */
  timeout: { ...between(1, 3600), default: 5 },
  /**
   * The most requests in one ledger. The last quarter is kept for users who have had no request in it. Nodes keep their
   * proposals within the other three quarters, so further requests wait. One that still does not fit gets `not run`
   * (status 503 from `http`, a `contract_error` from `stdio`), and can be sent again.
   */
  requests: { ...between(1, 65_536), default: 1024 },
  /** The milliseconds by which a program has saved after its answer. Each ledger with requests waits that long, and for no later timer. */
  linger: between(0, LINGER_MS_MAX),
  /**
   * The port at which the server takes requests, if it opens several. `PORT` then has this value. Without it, such a
   * server starts only if the choice is clear.
   */
  port: { ...between(1, 65_535), adapter: 'http' },
  /** The MiB that a request's body may have if it exceeds a node's `pubmaxsize`. */
  maxbody: { ...between(1, MAXBODY_MAX), adapter: 'http' },
  /**
   * Adds the first 4 KiB of standard error to the answer, and the last words on both streams to the error of a command that
   * fails. That text must be the same on all nodes.
   */
  stderr: { ...SWITCH, adapter: 'stdio', default: false },
  /** With `false`, `stderr` never shows a failed command's standard output. */
  stdout: { ...SWITCH, adapter: 'stdio' },
  /**
   * Sends every GET to a server for reads first, also with a cookie, which keeps pages out of the ledgers. Logins must then
   * be in the state. Those servers stay when only SQLite databases change, so they must cache no rows. Any other change
   * restarts them. `"sqlite"` means `true`.
   */
  keepreader: {
    ...SWITCH,
    accepts: (value): value is boolean | 'sqlite' => SWITCH.accepts(value) || value === 'sqlite',
    must: 'be true, false or "sqlite"',
    adapter: 'http'
  },
  /**
   * With `true`, the server is stopped after each ledger with requests, and loses its memory. With `false`, it is never
   * stopped for a save. That is right if it has saved all when it has responded, or after `linger`.
   */
  shutdown: { ...SWITCH, adapter: 'http' },
  /**
   * With `true`, the server sees every caller at 127.0.0.1, as behind a proxy on its own machine. That is right if it takes
   * the caller from `X-Forwarded-For`, and grants nothing to that address. Without the sandbox, a server on a TCP port runs
   * only with it.
   */
  localproxy: { ...SWITCH, adapter: 'http' },
  /** With `false`, the program sees each machine's own clock and random bytes, in place of the agreed ones. */
  world: SWITCH,
  /**
   * With `false`, files keep no modification times, and a server's responses lose `Last-Modified`. With `true`, they
   * keep them even on nodes without the agreed world. `deploy` sets that if no validator lacks it.
   */
  times: SWITCH,
  /** With `false`, libgcrypt and C++'s `random_device` get no agreed bytes, and Java's `Map.of` no fixed order. */
  entropy: { ...SWITCH, adapter: 'http', default: true },
  /** With `false`, the commands do not compile a Python program's modules, so it does that at each start. */
  bytecode: SWITCH,
  /** With `false`, the program has no home folder. Otherwise its home is the state. */
  home: SWITCH,
  /** With `true`, installed packages find `data` and `local` from their own location too. Each node then copies them. */
  copypackages: SWITCH,
  /**
   * With `false`, nodes unpack a request's body in gzip, refuse other codings, and drop the body of a GET and headers with
   * names such as `order_id`.
   */
  verbatim: { ...SWITCH, adapter: 'http' },
  /**
   * With `false`, the server gets a UUID in `Idempotency-Key` unchanged, and not as a hash. A retry without a token then runs
   * again, unless the server itself honours the key.
   */
  hashkeys: { ...SWITCH, adapter: 'http' },
  /** With `true`, a text without a final line end gets one, as `bc` needs, and a text answer loses its last one. */
  lines: { ...SWITCH, adapter: 'stdio' },
  /**
   * The paths at which GET and the other safe methods always go through a ledger, as in `["/logout", "/confirm/*"]`. Those
   * after a `!` never do, as in `["/*", "!/static/*"]`.
   */
  writes: {
    ...listOf(WRITING_PATHS_MAX, isPathPattern, 'paths as a URL spells them, such as ["/logout", "/confirm/*"]'),
    adapter: 'http'
  },
  /**
   * The paths at which a POST runs as a GET does, as in `["/graphql", "/search/*"]`. It takes a ledger only if it turns out
   * to write. The patterns are those of `writes`.
   */
  reads: {
    ...listOf(
      READS_MAX.patterns,
      (each) => isPathPattern(each) && String(each).length <= READS_MAX.length,
      'paths as a URL spells them, such as ["/graphql", "/search/*"]'
    ),
    adapter: 'http'
  },
  /**
   * The files, folders and SQLite tables whose changes by a read are thrown away, as in `["state/tmp/", "table:hits"]`. It
   * replaces the default, which is `["__pycache__/"]`, and is empty under `stdio`.
   */
  disposable: DISPOSABLE,
  /** The files and folders that are not replicated, as in `["bin/log/", "state/server.pid"]`. */
  local: listOf(
    LOCAL_PATHS_MAX,
    isLocalPath,
    'files or folders without patterns, such as ["state/server.pid", "bin/log/"]'
  ),
  /** With `"arguments"`, a message's first line holds further arguments. With `"stdin"`, the default, all of it is standard input. */
  input: { ...oneOf('stdin', 'arguments'), adapter: 'stdio' },
  /** What a user's arguments must begin with, as in `["list", "remote add"]`. It needs `"input": "arguments"`. */
  subcommands: { ...SUBCOMMANDS, adapter: 'stdio' },
  /** The key `data` of contract.json. */
  data: { ...listOf(DATA_PATHS_MAX, (path) => isDataPath(String(path)), 'paths in bin/'), isInternal: true },
  /** `deploy` sets this when it replaces nothing but the adapter, or when the command names a new port. */
  portrule: { ...oneOf(...PORT_RULES), adapter: 'http', isInternal: true },
  /** The commands set this for a program such as `python3.15`, which the node then looks up on its own PATH. */
  nodepython: { ...SWITCH, isInternal: true },
  /** `check` sets this for the run in which it finds out what the program needs. */
  survey: { ...SWITCH, isInternal: true },
  /** `check` sets this to count the server's starts. */
  announce: { ...SWITCH, isInternal: true }
} satisfies Record<string, Option>

type Values = { [Key in keyof typeof OPTIONS]: (typeof OPTIONS)[Key] extends Kind<infer Value> ? Value : never }
export type AdapterOptions = Partial<Values> & Pick<Values, 'timeout' | 'requests' | 'stderr'>

/** The table, for keys that come from outside. */
export const OPTION_ROWS: ReadonlyMap<string, Option> = new Map(Object.entries(OPTIONS))

/** The keys of `adapteroptions` in contract.json. */
export const OPTION_NAMES = [...OPTION_ROWS].flatMap(([key, { isInternal }]) => (isInternal ? [] : key))

export const DEFAULT_OPTIONS = Object.fromEntries(
  [...OPTION_ROWS].flatMap(([key, row]) => (row.default === undefined ? [] : [[key, row.default]]))
) as unknown as AdapterOptions

export const bodyBytesOf = ({ maxbody = 0 }: Partial<AdapterOptions>): number => maxbody * 2 ** 20

export const disposableOf = ({ disposable }: Partial<AdapterOptions>): string[] => disposable ?? DEFAULT_DISPOSABLE

/** The budget that an adapter proposes to the node, for a `timeout` in seconds. */
export const budgetMsOf = (timeout: number): number => 1500 * timeout + 500

/**
 * How many of a ledger's `requests` are open to anybody. One message can hold thousands of requests, so the last quarter
 * is reserved for each user's first request.
 */
export const openRequestsOf = (requests: number): number => requests - Math.floor(requests / 4)

export interface AdaptedCommand {
  name: AdapterName
  options: Partial<AdapterOptions>
  /** The program and its arguments. */
  words: string[]
  /** The arguments with options of a later release. */
  unknown?: string[]
}

/** What to write in the place of the options of release 0.12 that are gone. */
const REPLACED = new Map([
  ['overtime', 'remove it, because the adapter finds out when a server saves'],
  ['restart', 'remove it, and in the place of false set "keepreader": true'],
  ['scratch', 'remove it, because a read may always write scratch files']
])

/** Says what is wrong with an option, or returns null. */
export function checkOption(key: string, value: unknown): string | null {
  const row = OPTION_ROWS.get(key)
  if (REPLACED.has(key)) return `that option is gone: ${REPLACED.get(key)}`
  if (row === undefined || row.isInternal) return `it takes only ${OPTION_NAMES.join(', ')}`
  return row.accepts(value) ? null : `${key} must ${row.must}`
}

/** True begins a record of the files' times, false removes it, and undefined leaves that to the network. */
export const wantsTimes = ({ world, times }: Partial<AdapterOptions>): boolean | undefined => world !== false && times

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
    .filter((key) => (OPTION_ROWS.get(key)?.adapter ?? name) !== name)
    .map((key) => `"${key}" in "adapteroptions" has no effect with the ${name} adapter: remove it`)
  const unlikely = (['writes', 'reads'] as const).flatMap((key) =>
    (options[key] ?? []).flatMap((pattern) => {
      const reason = checkPatternIntent(pattern)
      return reason === null ? [] : `${JSON.stringify(pattern)} in "${key}" may never match, because ${reason}`
    })
  )
  return [...ignored, ...unlikely]
}

/** With `linger` or without `shutdown`, the project has said when its server saves. */
export const maySaveAnyTime = ({ shutdown, linger }: AdapterOptions): boolean =>
  shutdown !== false && linger === undefined
