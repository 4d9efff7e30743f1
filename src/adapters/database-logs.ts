/**
 * Recognises the logs in which databases keep their data. Everything that takes a file for harmless because it is named like
 * a log asks here first. A wrong yes costs a ledger or a proposal, and a wrong no loses data.
 */
import * as fs from 'node:fs'
import { readStart } from './file-blocks.ts'
import { orElse } from './machine.ts'

const NAMES = [
  // LevelDB, RocksDB, Pebble and Kafka number their logs. A date names a log of messages.
  /(^|\/)(?!20\d{6}\.)\d+\.log$/,
  // Berkeley DB, WiredTiger and Aria.
  /(^|\/)(log|WiredTigerLog|aria_log)\.0\d{7,9}$/,
  // H2 and Derby.
  /\.log\.db$|(^|\/)log(\d+\.dat|(mirror)?\.ctrl)$/,
  // ZooKeeper.
  /(^|\/)version-2\/log\.[\da-f]+$/,
  // The usual words for a write-ahead log or an append-only store, in the name of a file or its folder.
  /(^|[/._])(wal|aof|append[-_]?only|(bin|op|commit|txn?|raft|redo|undo)[._-]?log|[tv]log|jdb)([._-][^/]*|\/[^/]*)?$/i
]
/** Rotation compresses a log of messages, so only such a name must have text in it. */
const PLAIN_LOG = /(^|[/._-])log([._-]\d+)?$/i
const SAMPLE_BYTES = 512
/** Lengths and record types give such bytes. The control characters that a terminal gets begin with the bell. */
const BELL = 7

export const isNamedAsDatabaseLog = (path: string): boolean => NAMES.some((name) => name.test(path))

/** HSQLDB's log is SQL in plain text, under any name. Its last checkpoint lies beside it. */
export const isLogOfScript = (place: string): boolean =>
  place.endsWith('.log') && fs.existsSync(place.replace(/log$/, 'script'))

const isBinary = (place: string): boolean => readStart(place, SAMPLE_BYTES).some((byte) => byte < BELL)

/** Goes by the file's name, its neighbours and its first bytes. */
export const isDatabaseLog = (root: string, path: string): boolean =>
  isNamedAsDatabaseLog(path) ||
  (PLAIN_LOG.test(path) && (isLogOfScript(`${root}/${path}`) || isBinary(`${root}/${path}`)))

/** Lists them among a path and all below it. A folder ends with a slash, and the root is empty. */
export function findDatabaseLogs(root: string, path = ''): string[] {
  if (path !== '' && !path.endsWith('/')) return isDatabaseLog(root, path) ? [path] : []
  return orElse(() => fs.readdirSync(`${root}/${path}`, { withFileTypes: true }), []).flatMap((entry) =>
    findDatabaseLogs(root, path + entry.name + (entry.isDirectory() ? '/' : ''))
  )
}
