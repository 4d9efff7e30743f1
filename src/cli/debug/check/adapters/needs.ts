/**
 * The settings that `hp-p2p check` proposes for an adapted program. A need is one key of contract.json with its whole new
 * value, so a later need for the same key replaces an earlier one.
 */
import { isNamedAsDatabaseLog } from '../../../../adapters/database-logs.ts'
import { isAmong, isLocalPath, type PathOptions } from '../../../../adapters/local.ts'
import { OPTION_NAMES } from '../../../../adapters/options.ts'

export const TIMED_OUT = /the (server|program) (took more than|did not listen( on port \d+)? within) \d+ s/

export type SettingValue = boolean | number | string | string[]

/** What is wrong, and what contract.json needs for it. */
export interface Need {
  problem: string
  remedy: string
  /** A key of contract.json, or of its "adapteroptions". */
  key: string
  value: SettingValue
}

/** Keys of contract.json, each with its whole value. */
export interface Settings extends Record<string, unknown> {
  data?: string[]
  include?: string[]
  sandboxpaths?: string[]
  adapteroptions?: Record<string, unknown>
}

export function needOf(key: string, value: SettingValue, problem: string): Need {
  const pair = `"${key}": ${JSON.stringify(value)}`
  const remedy = OPTION_NAMES.includes(key)
    ? `add ${pair} to "adapteroptions" in contract.json`
    : `put ${pair} into contract.json`
  return { problem, remedy, key, value }
}

/** Returns the keys that the needs change. "adapteroptions" keeps the options that the project has given. */
export function settingsFor(needs: readonly Pick<Need, 'key' | 'value'>[], given: Settings): Settings {
  const settings: Settings = {}
  for (const { key, value } of needs) {
    if (!OPTION_NAMES.includes(key)) settings[key] = value
    else settings.adapteroptions = { ...given.adapteroptions, ...settings.adapteroptions, [key]: value }
  }
  return settings
}

/** Sorts paths, and drops those that a folder among them covers. */
export function withoutCovered(given: readonly string[]): string[] {
  const paths = [...new Set(given)].sort()
  return paths.filter((path) => !paths.some((other) => other !== path && other.endsWith('/') && path.startsWith(other)))
}

/** A wrong match would keep data from being replicated, so only whole names count: `audit-log.json` is data. */
const DISPOSABLE_FOLDER = /^.*?\/(logs?|\.?caches?|te?mp|pids)\//i
/** LevelDB and its kin keep their data in files such as 000003.log, and their messages in LOG. */
const DISPOSABLE_FILE = /(?<!\/\d{6,})\.log$|\.pid$/i
/** LMDB lists its readers here. */
export const READER_TABLE = /\/lock\.mdb$|\.l?mdb-lock$/
/** A search index is made from other data. It is still worth replicating, unless that is impossible. */
const SEARCH_INDEX = /^.*?\/(index(es|ers?)?|indices|search[-_]?index)\//i
/** Sessions and databases are data wherever they lie. */
const LASTING = /(^|[/._-])sess(ions?)?($|[/._-])|\.(db|sqlite3?)$/i

interface Evidence {
  /** The paths differ between nodes. */
  differ?: boolean
  /** Paths that are known to hold data. */
  kept?: readonly string[] | undefined
}

/**
 * Returns the log, pid file or folder of temporary files that a path belongs to by its name, or null.
 *
 * @param others the paths that were written with it. A folder that holds data among them is not disposable.
 */
export function findDisposable(
  path: string,
  others: readonly string[],
  { differ, kept = [] }: Evidence = {}
): string | null {
  if (isNamedAsDatabaseLog(path) || kept.includes(path)) return null
  const folder = (DISPOSABLE_FOLDER.exec(path) ?? (differ ? SEARCH_INDEX.exec(path) : null))?.[0]
  const holdsData = (place: string) =>
    kept.some((each) => each.startsWith(place)) ||
    [path, ...others].some((each) => each.startsWith(place) && (LASTING.test(each) || isNamedAsDatabaseLog(each)))
  if (folder !== undefined && !holdsData(folder)) return folder
  return DISPOSABLE_FILE.test(path) || (differ && READER_TABLE.test(path)) || path.endsWith('/LOG') ? path : null
}

/** Proposes the option `local` for the disposable ones among the paths that differ between nodes. They begin with `state/`. */
export function proposeLocal(
  paths: readonly string[],
  { local = [], data = [] }: PathOptions,
  kept?: readonly string[]
): Need[] {
  const stored = data.map((path) => path.replace(/^bin/, 'state'))
  const fresh = paths
    .flatMap((path) => findDisposable(path, paths, { differ: true, kept }) ?? [])
    // What the project itself calls data stays data.
    .filter((path) => isLocalPath(path) && !isAmong(local, path) && !stored.some((each) => isAmong([path], each)))
  if (fresh.length === 0) return []
  const problem = `the server's logs, temporary files or indexes differ between nodes: ${withoutCovered(fresh).join(', ')}`
  return [needOf('local', withoutCovered([...local, ...fresh]), problem)]
}
