/**
 * Reads the library's own files in the state. Only a missing file counts as empty. Any other error is thrown, so that a
 * damaged state is never mistaken for a new one.
 */
import { fs } from './builtins.ts'

export const isThere = (path: string): boolean => fs.lstatSync(path, { throwIfNoEntry: false }) !== undefined

/** Returns the bytes in a latin1 string, or null if there is no such file. */
export function readIfThere(path: string): string | null {
  return isThere(path) ? fs.readFileSync(path, 'latin1') : null
}

/** A program may have a file of its own by the folder's name. */
export function listIfThere(dir: string): string[] {
  return isThere(dir) && fs.statSync(dir).isDirectory() ? fs.readdirSync(dir) : []
}

/** This file says how many migrations have run. */
export const MIGRATIONS = 'state/migrations.count'

export function countMigrations(): number {
  const text = readIfThere(MIGRATIONS) ?? '0'
  const [, digits] = /^(?:\xef\xbb\xbf)?[ \t\r\n]*(\d{1,9})[ \t\r\n]*$/.exec(text) ?? []
  if (digits === undefined)
    throw new Error(`${MIGRATIONS} is damaged: it must hold the number of migrations that have run`)
  return Number(digits)
}
