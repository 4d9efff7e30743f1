/**
 * The storage format of a node's directory. It is marked in two places. Releases 0.1 and 0.2 look only at the key
 * /layout of the ledger store. Later releases first read hist/format, because opening a database already changes it.
 */
import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { replaceFile } from './durable-file.ts'
import { nullOn } from './thrown.ts'

/** Release 0.1 wrote format 1, and release 0.2 format 2. Both marked theirs as 1. */
export const STORAGE_FORMAT = 6

/** A later release may write more after the number. */
const NUMBER = /^[1-9][0-9]{0,8}(?=\s|$)/

/** Releases 0.10 to 0.12 wrote this for format 6 during a quick restore. So the next format must be 8. */
const INCOMPLETE = '7 until the rest of a restored backup is here\n'

const fileIn = (hist: string): string => join(hist, 'format')

/** Returns null if the mark is no number. */
export function parseFormat(mark: string): number | null {
  if (mark === INCOMPLETE) return 6
  const found = NUMBER.exec(mark)
  return found === null ? null : Number(found[0])
}

/** Returns the error message for a format that is too new, or null if this release reads it. */
export function checkFormat(hist: string, format: number | null): string | null {
  if (format === null || format <= STORAGE_FORMAT) return null
  const remedy = 'install the newer hp-p2p again, or restore a backup from before the upgrade into a new directory'
  return `${dirname(hist)} has storage format ${format}, and this release reads formats up to ${STORAGE_FORMAT}. Its data is left as it is: ${remedy}`
}

/** Returns null if the file is missing or damaged. The mark in the ledger store decides then. */
export function readFormatFile(hist: string): Promise<number | null> {
  return readFile(fileIn(hist), 'latin1').then(parseFormat, nullOn('ENOENT', 'ENOTDIR', 'EIO'))
}

export async function writeFormatFile(hist: string): Promise<void> {
  const mark = `${STORAGE_FORMAT}\n`
  if ((await readFile(fileIn(hist), 'latin1').catch(() => null)) !== mark) await replaceFile(fileIn(hist), mark)
}
