/**
 * Gives a network whose http adapter is older than the option `disposable` a list that fits its state. Such an adapter
 * threw a read's write away by words in its name.
 *
 * It never kept a log, which every page writes, so logs become entries. It did keep sessions and thumbnails among caches
 * and temporary files, which no entry can say. So those are not listed: that costs ledgers, and loses nothing.
 *
 * Even the default list is passed on, because it also tells the adapter to go on serving the reads that can have no ledger
 * (src/adapters/http/read-verdict.ts).
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { findDatabaseLogs } from '../../../adapters/database-logs.js'
import {
  DEFAULT_DISPOSABLE,
  DISPOSABLE_MAX,
  findEntry,
  isDisposableEntry,
  nameOf
} from '../../../adapters/http/disposable.js'
import { OPTIONS } from '../../../adapters/options.js'
import { listTables } from '../../../adapters/sqlite-rows.js'
import { journalModeOf } from '../../../adapters/wal.js'
import { messageOf } from '../../../base/util/thrown.js'
import { CliError } from '../../errors.js'
import type { Rule } from './rule.js'

const LOG = /(^|[._-])logs?($|[._-])/i
const CACHE = /(^|[._-])(caches?|te?mp)($|[._-])|cache$/i
const NEEDED_LATER = /sess|\.(jpe?g|png|gif|webp|avif|svg|css|js)$/i
const SETTING = '"disposable" in "adapteroptions"'
const ENDS_OLD_RULES = `with ${SETTING}, a signed read or a download above 6 MiB now fails if it writes anywhere else, and so does a GET that writes beside the code (docs/updating.md, "A program under an adapter")`

/** Returns the list for a state, what was thrown away by its name and is not on that list, and what could not be read. */
export function inheritList(stateDir: string): { list: string[]; kept: string[]; unread: string[] } {
  const [logs, kept, defaults] = [new Set<string>(), new Set<string>(), new Set(DEFAULT_DISPOSABLE)]
  const sort = (words: string, entry: string) =>
    LOG.test(words) ? logs.add(entry) : CACHE.test(words) && kept.add(entry)
  const unread: string[] = []
  // Users may have uploaded a damaged database, or named a folder in Latin-1. That must not block every deploy.
  const read = <T>(path: string, list: (place: string) => T[]): T[] => {
    try {
      return list(join(stateDir, path))
    } catch (error) {
      if (path === '') throw error
      unread.push(nameOf({ path }))
      // What cannot be read may be sessions.
      const usual = findEntry(DEFAULT_DISPOSABLE, { path })
      if (usual?.endsWith('cache/')) defaults.delete(usual)
      return []
    }
  }
  const folders = ['']
  for (const folder of folders) {
    for (const found of read(folder, (place) => readdirSync(place, { withFileTypes: true }))) {
      const path = folder + found.name + (found.isDirectory() ? '/' : '')
      const usual = findEntry(DEFAULT_DISPOSABLE, { path })
      if (usual?.endsWith('cache/') && NEEDED_LATER.test(path)) defaults.delete(usual)
      // The default has all of these but a database's, and a rotated log is not written any more.
      if (usual === undefined && !/\.log([.-]\d.*)?$|-(wal|shm|journal)$/.test(path)) sort(found.name, nameOf({ path }))
      if (logs.has(nameOf({ path })) && findDatabaseLogs(stateDir, path).length > 0) logs.delete(nameOf({ path }))
      if (logs.has(nameOf({ path }))) continue
      if (found.isDirectory()) folders.push(path)
      else if (usual === undefined) {
        for (const table of read(path, (place) => (journalModeOf(place) === null ? [] : listTables(place))))
          sort(table.replace(/(?<=[a-z])(?=[A-Z])/g, '_'), nameOf({ path, table }))
      }
    }
  }
  // Users may have named these files, and must not bring in a pattern.
  const plain = [...logs].filter((entry) => isDisposableEntry(entry) && !entry.includes('*')).sort()
  const list = [...defaults, ...plain].slice(0, DISPOSABLE_MAX)
  return { list, kept: [...kept, ...logs].filter((entry) => !list.includes(entry)).sort(), unread }
}

export const inheritDisposable: Rule = (now, { old, release, dir }) => {
  const notes: string[] = []
  if (old?.name !== 'http' || now.name !== 'http') return {}
  let { inherited } = old.options
  const isOlder = release < OPTIONS.inherited.changed.release
  if (now.options.disposable) return { notes: isOlder || inherited ? [ENDS_OLD_RULES] : [] }
  if (isOlder) {
    try {
      const { list, kept, unread } = inheritList(join(dir, 'state'))
      inherited = list
      if (unread.length > 0)
        notes.push(
          `${unread.slice(0, 8).join(', ')} could not be searched for logs: if GETs write one there, add it to ${SETTING}`
        )
      if (kept.length > 0)
        notes.push(
          `a GET that writes to ${kept.slice(0, 8).join(', ')} now takes a ledger: if nobody needs such a write, add its place to ${SETTING}`
        )
    } catch (error) {
      throw new CliError(`the state could not be searched for logs (${messageOf(error)}): try again, or set ${SETTING}`)
    }
  }
  if (inherited === undefined) return { notes }
  notes.push(
    `what a GET writes to ${JSON.stringify(inherited)} is thrown away, as before. So is what it writes beside the code, or in a signed read, a HEAD or a download above 6 MiB: if any of that is data, set ${SETTING} without it`
  )
  return { options: { inherited }, notes }
}
