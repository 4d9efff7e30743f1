/** The names of LevelDB's logs, and of the spare hard links that file-guard.ts adds. LevelDB ignores the spares. */

import { basename, dirname, join } from 'node:path'

/** LevelDB's repair moves the files that it has given up into this folder. */
export const LOST = 'lost'
export const SPARE = 'spare-'

export const numberOf = (name: string): number => Number.parseInt(name, 10)

/** Oldest first. */
export const logsAmong = (names: string[]): string[] =>
  names.filter((name) => /^\d+\.log$/.test(name)).sort((a, b) => numberOf(a) - numberOf(b))

/** 000003.log has spare-000003, and MANIFEST-000002 has spare-m000002. */
export const spareOf = (path: string): string =>
  join(dirname(path), SPARE + basename(path, '.log').replace('MANIFEST-', 'm'))

/** The logs that have a spare among these names. */
export const logsWithSpares = (names: string[]): string[] =>
  logsAmong(names.filter((name) => name.startsWith(SPARE)).map((name) => `${name.slice(SPARE.length)}.log`))
