/**
 * Some commands let the node write an export or a backup for them, and remove it once they have opened it. It goes into
 * hist/, because a node that runs as a service may be unable to write anywhere else. A killed command leaves the file
 * there, with data that a limited history must erase.
 */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { listIfThere, removeAll, statOrNull } from '../base/files.js'
import { contractPaths } from './paths.js'

const COMMANDS = ['replay', 'dry-run'] as const
/** The copy that `backup` and `ledger export` make for the standard output, in src/cli/named-file.ts. */
const STDOUT_COPY = 'stdout-[0-9a-f]{12}\\.tmp'
/** A file that is being written changes all the time, and a reader that has opened it needs no name. */
const ABANDONED_MS = 30 * 60_000

export function newScratchPath(dir: string, command: (typeof COMMANDS)[number]): string {
  return join(contractPaths(dir).hist, `${command}-${randomUUID()}`)
}

/** Also removes the partial files of a node that was killed while it wrote one. */
export async function removeAbandonedScratch(dir: string): Promise<void> {
  const { hist } = contractPaths(dir)
  const pattern = new RegExp(`^((${COMMANDS.join('|')})-[0-9a-f-]{36}|${STDOUT_COPY})(\\.\\w+\\.part)?$`)
  for (const name of (await listIfThere(hist)).filter((each) => pattern.test(each))) {
    const found = await statOrNull(join(hist, name))
    if (found !== null && Date.now() - found.mtimeMs > ABANDONED_MS) await removeAll(join(hist, name))
  }
}
