/**
 * The tickets of `hp-p2p client`. A ticket holds a signed request in one word. It can be saved before the request is
 * sent, so that after a crash or a timeout `--outcome` can learn the result without running the request twice.
 */

import { type FileHandle, open, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { makeUniqueDir } from '../../base/util/unique-dir.ts'
import { decodeTicket } from '../../client/signed/ticket.ts'
import { CliError, EXIT, usageError } from '../errors.ts'
import { describeFile, readNamedText, STDIO } from '../named-file.ts'

/** A longer ticket goes into a file, because nobody could copy it. */
const SHOWN_LENGTH = 2000

/** The file of `client --ticket`, with one ticket in each line. */
export class TicketFile {
  private readonly path: string
  private readonly file: FileHandle | null

  /** @param file null for standard output */
  private constructor(path: string, file: FileHandle | null) {
    this.path = path
    this.file = file
  }

  /** A file that exists is refused: a script that starts again must not repeat a request whose outcome is open. */
  static async create(path: string): Promise<TicketFile> {
    try {
      return new TicketFile(path, path === STDIO ? null : await open(path, 'wx', 0o600))
    } catch (error) {
      if (errorCodeOf(error) !== 'EEXIST')
        throw new CliError(`nothing was sent, because ${path} cannot be written: ${messageOf(error)}`)
      throw new CliError(
        `nothing was sent, because ${path} exists: its requests may have run, so learn their outcome with --outcome, and then remove it`,
        EXIT.inDoubt
      )
    }
  }

  readonly add = async (ticket: string): Promise<void> => {
    if (this.file === null) return await pipeline([`${ticket}\n`], process.stdout, { end: false })
    await this.file.appendFile(`${ticket}\n`)
    await this.file.datasync()
  }

  /** Call this if nothing was sent. The empty file would stop the next run, which is safe but needless. */
  async discard(): Promise<void> {
    if (this.file !== null) await rm(this.path).catch(() => {})
  }

  async close(): Promise<void> {
    await this.file?.close()
  }
}

/** @param given a ticket, or the path of a file of tickets */
export async function readTickets(given: string): Promise<string[]> {
  const text = given.trim().startsWith('hpticket')
    ? given
    : await readNamedText(given).catch((error: unknown) => {
        throw usageError(`--outcome takes a ticket or a file of tickets: ${messageOf(error)}`)
      })
  const tickets = text.match(/\S+/g) ?? []
  if (tickets.length === 0) throw new CliError(`${describeFile(given)} holds no ticket, so no request was sent`)
  try {
    for (const ticket of tickets) decodeTicket(ticket)
  } catch (error) {
    throw usageError(messageOf(error))
  }
  return tickets
}

/** Says how to learn the outcome of a ticket's request. */
export async function adviseOn(ticket: string): Promise<string> {
  // A full disk must cost neither the ticket nor the exit code.
  const word = ticket.length > SHOWN_LENGTH ? await saveTicket(ticket).catch(() => ticket) : ticket
  return `do not repeat it, but learn its outcome with --outcome ${word}`
}

async function saveTicket(ticket: string): Promise<string> {
  const path = join(await makeUniqueDir(join(tmpdir(), 'hp-ticket-')), 'ticket')
  await writeFile(path, `${ticket}\n`, { mode: 0o600 })
  return path
}
