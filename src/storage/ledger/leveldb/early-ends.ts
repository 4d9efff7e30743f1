/**
 * Breaks a crash loop that a damaged LevelDB table causes. Such damage kills the process before any code can handle it,
 * so each start is counted in a file, and a clean close resets the count. A process has "ended early" if it exited
 * without that close, within an hour of its start.
 */

import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { statOrNull } from '../../../base/util/files.ts'
import { emptyDamagedBlocks } from './sstable-repair.ts'

/** This file has one byte for each consecutive start whose process ended early. LevelDB ignores the file. */
const STARTS = 'starts'
/** A process counts as ended early only if the next start follows within this time. */
const EARLY_MS = 3_600_000
const EARLY_ENDS = 2

/**
 * Checks LevelDB's tables after two consecutive processes have ended early. LevelDB maps tables into memory, so an
 * unreadable table kills every start with SIGBUS. Garbage in a table can also fail an assertion.
 *
 * @returns true if damaged blocks were emptied
 * @throws LedgerStoreError 'damaged' if the disk cannot read a table
 */
export async function checkAfterEarlyEnds(path: string, read?: (file: string) => Promise<Buffer>): Promise<boolean> {
  const file = join(path, STARTS)
  const last = await statOrNull(file)
  const ends = last !== null && Math.abs(Date.now() - last.mtimeMs) < EARLY_MS ? last.size : 0
  // On a full disk, this start is not counted.
  await writeFile(file, '.'.repeat(Math.min(ends + 1, EARLY_ENDS))).catch(() => {})
  return ends >= EARLY_ENDS && (await emptyDamagedBlocks(path, read))
}

/** Resets the count after a clean close. */
export async function forgetEarlyEnds(path: string): Promise<void> {
  await rm(join(path, STARTS), { force: true }).catch(() => {})
}
