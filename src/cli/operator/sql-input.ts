/** Reads the SQL of `hp-p2p query` as people keep it: in a file that an editor has saved, or on standard input. */
import { fstatSync } from 'node:fs'
import { CliError } from '../errors.ts'
import { describeFile, readNamedText, STDIO } from '../named-file.ts'
import { printNote } from '../terminal/output.ts'

/** A script, `ssh` or a CI job may leave a pipe open that never brings anything. */
const SILENCE_MS = 2000

export async function readSqlFile(path: string): Promise<string> {
  const sql = await readNamedText(path)
  if (sql.trim() === '') throw new CliError(`${describeFile(path)} is empty: it must contain one SQL statement`)
  return sql
}

/** Returns false if standard input neither brings data nor ends in time. */
function isHeard(): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (result: boolean) => {
      clearTimeout(timer)
      process.stdin.off('readable', hear).off('end', hear)
      resolve(result)
    }
    const hear = () => end(true)
    // A machine that was busy for the whole time must first get a turn to read what has come.
    const timer = setTimeout(() => setImmediate(end, false), SILENCE_MS)
    process.stdin.on('readable', hear).on('end', hear)
  })
}

/** Returns the SQL that was redirected into a command that names none, if there is any. */
export async function findRedirectedSql(): Promise<string | undefined> {
  const input = fstatSync(0)
  if (input.isCharacterDevice() || input.isDirectory()) return undefined
  if (!input.isFile() && !(await isHeard())) {
    printNote('no SQL came on standard input, so these are the tables. `--file -` waits for it')
    return undefined
  }
  const sql = await readNamedText(STDIO)
  return sql.trim() === '' ? undefined : sql
}
