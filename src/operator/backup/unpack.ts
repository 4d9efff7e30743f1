/** Reads what lies before the ledgers in an export or a backup: the programs, the first program's command, and a state. */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { ArchiveReader } from './archive.ts'
import { BACKUP_FRAMES, EntryWriter, JSON_BYTES_MAX, PIECE_BYTES_MAX, readEntry, readJson } from './entries.ts'
import { type FrameQueue, LEDGER_FRAMES, ledgerFrameBytes } from './ledger-frames.ts'

export function exportFrameBytes(type: number): number | undefined {
  if (type === BACKUP_FRAMES.piece) return PIECE_BYTES_MAX
  return type === BACKUP_FRAMES.manifest || type === BACKUP_FRAMES.entry ? JSON_BYTES_MAX : ledgerFrameBytes(type)
}

/** Passes over all frames before the last chain, which is the one without a gap up to the file's newest ledger. */
export async function skipToLedgers(frames: FrameQueue): Promise<void> {
  for (
    let next = await frames.peek();
    next !== null && next.type !== LEDGER_FRAMES.genesis;
    next = await frames.peek()
  ) {
    await frames.take(next.type)
    if (next.type === BACKUP_FRAMES.earlier) await frames.take(LEDGER_FRAMES.genesis)
  }
}

/**
 * Writes the files into a new folder with the layout of a node directory. Nothing in it is verified yet.
 *
 * @returns the ledger that is said to have run on the state, or null if the file has no state
 */
export async function unpackFiles(archive: ArchiveReader, frames: FrameQueue, dir: string): Promise<number | null> {
  for (const name of ['cfg', 'bin', 'state', 'hist']) await mkdir(join(dir, name), { recursive: true })
  const manifest = await frames.take(BACKUP_FRAMES.manifest)
  const { seq = null } = manifest === null ? {} : readJson(archive, manifest.payload)
  if (seq !== null && (typeof seq !== 'number' || !Number.isSafeInteger(seq) || seq < 0))
    throw archive.damaged('its description is invalid')
  const writer = new EntryWriter(dir, archive, frames)
  for await (const payload of frames.takeAll(BACKUP_FRAMES.entry)) await writer.write(readEntry(archive, payload))
  await skipToLedgers(frames)
  return seq
}
