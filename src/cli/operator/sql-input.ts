/** Reads the SQL of `hp-p2p query` as people keep it: in a file that an editor has saved, or on standard input. */
import { isUtf8 } from 'node:buffer'
import { fstatSync } from 'node:fs'
import { open } from 'node:fs/promises'
import type { Readable } from 'node:stream'
import { messageOf } from '../../base/thrown.js'
import { CliError } from '../errors.js'
import { printNote } from '../terminal/output.js'

const BYTES_MAX = 1024 * 1024
/** A script, `ssh` or a CI job may leave a pipe open that never brings anything. */
const SILENCE_MS = 2000

function decode(bytes: Buffer, name: string): string {
  const mark = bytes.toString('hex', 0, 2)
  const encoding = mark === 'fffe' ? 'utf-16le' : mark === 'feff' ? 'utf-16be' : 'utf-8'
  if (encoding === 'utf-8' && (!isUtf8(bytes) || bytes.includes(0)))
    throw new CliError(`${name} is not text in UTF-8: save the SQL in that encoding`)
  // The decoder drops a byte order mark.
  return new TextDecoder(encoding).decode(bytes)
}

async function readAll(stream: Readable, name: string): Promise<string> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of stream) {
    size += chunk.length
    if (size > BYTES_MAX) throw new CliError(`${name} has more than 1 MiB, which is too much for a query`)
    chunks.push(chunk)
  }
  return decode(Buffer.concat(chunks), name)
}

/** The path `-` is standard input. */
export async function readSqlFile(path: string): Promise<string> {
  const name = path === '-' ? 'standard input' : path
  try {
    const sql = await readAll(path === '-' ? process.stdin : (await open(path)).createReadStream(), name)
    if (sql.trim() === '') throw new CliError(`${name} is empty: it must hold one statement of SQL`)
    return sql
  } catch (error) {
    throw error instanceof CliError ? error : new CliError(`${name} cannot be read (${messageOf(error)})`)
  }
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
  const sql = await readAll(process.stdin, 'standard input')
  return sql.trim() === '' ? undefined : sql
}
