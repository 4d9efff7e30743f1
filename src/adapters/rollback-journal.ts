/**
 * Removes the rollback journals (the `-journal` files) that SQLite has finished with.
 *
 * With `journal_mode=PERSIST` or `locking_mode=EXCLUSIVE`, a commit only zeroes the journal's header. The rest of the file
 * keeps checksums that are seeded with a random number, so it differs between nodes. We call such a journal spent.
 * Removing it is safe while no process has it open. SQLite expects the file to vanish between transactions, because
 * another connection with `journal_mode=DELETE` may remove it, and so closes it whenever it unlocks the database.
 *
 * A journal with a header is never touched. It belongs to an open or interrupted transaction, and the database is
 * corrupt without it (sqlite.org/howtocorrupt.html, "Deleting a hot journal").
 */
import * as fs from 'node:fs'
import { withFile } from './file-blocks.ts'
import type { OpenFile } from './machine.ts'
import { locksOn } from './wal.ts'

/** An exclusive lock is a write lock that reaches the last of the database's lock bytes. */
const EXCLUSIVE_LOCK = /^WRITE \d+ 1073742335$/

/** Returns undefined if the database has no journal, or an empty one. */
function readFirstByte(database: string): number | undefined {
  const journal = `${database}-journal`
  if (fs.lstatSync(journal, { throwIfNoEntry: false })?.isFile() !== true) return undefined
  const byte = Buffer.alloc(1)
  return withFile(journal, 'r', (fd) => (fs.readSync(fd, byte, 0, 1, 0) === 1 ? byte[0] : undefined))
}

/** True if the database may hold uncommitted pages, which a new connection would roll back from the journal. */
export const hasHotJournal = (database: string): boolean => (readFirstByte(database) ?? 0) !== 0

/** Between transactions, this tells the exclusive locking mode. Such a connection has its WAL-index in its own memory. */
export function isExclusive(open: OpenFile[], database: string): boolean {
  return locksOn(open, fs.realpathSync(database)).some((lock) => EXCLUSIVE_LOCK.test(lock))
}

/** True if a connection in exclusive locking mode holds a spent journal, which it releases only when it closes. */
export const holdsSpentJournal = (open: OpenFile[], database: string): boolean =>
  readFirstByte(database) === 0 && isExclusive(open, database)

/**
 * Removes the database's journal if it is spent. A journal that is open stays, because a transaction may write the
 * header only just before it first changes the database.
 *
 * @param open the files of the program's processes, which must be paused
 */
export function removeSpentJournal(database: string, open: OpenFile[] = []): void {
  if (readFirstByte(database) !== 0) return
  const journal = fs.realpathSync(`${database}-journal`)
  if (!open.some(({ path }) => path === journal)) fs.rmSync(journal)
}
