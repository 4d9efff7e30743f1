/**
 * Some commands let the node write an export or a backup for them, and remove it once they have opened it. It goes into
 * hist/, because a node that runs as a service may be unable to write anywhere else. A killed command leaves the file
 * there, with data that a limited history must erase.
 */
import { randomUUID } from 'node:crypto'
import { basename, join } from 'node:path'
import { listIfThere, removeAll, statOrNull } from '../base/util/files.ts'
import { contractPaths } from './paths.ts'

const COMMANDS = ['replay', 'dry-run'] as const
/** Releases up to 0.12 may have left a copy of a backup that was meant for the standard output. */
const STDOUT_COPY = 'stdout-([0-9a-f-]{36}|[0-9a-f]{12}\\.tmp)'
const SCRATCH = new RegExp(`^((${COMMANDS.join('|')})-[0-9a-f-]{36}|${STDOUT_COPY})(\\.\\w+\\.part)?$`)
/** A file that is being written changes all the time, and a reader that has opened it needs no name. */
const ABANDONED_MS = 30 * 60_000

export const isScratchPath = (path: string): boolean => SCRATCH.test(basename(path))

export function newScratchPath(dir: string, command: (typeof COMMANDS)[number]): string {
  return join(contractPaths(dir).hist, `${command}-${randomUUID()}`)
}

/** Also removes the partial files of a node that was killed while it wrote one. */
export async function removeAbandonedScratch(dir: string): Promise<void> {
  await removeOlder(contractPaths(dir).hist, isScratchPath, ABANDONED_MS)
}

/** The console's backups lie in the node's directory, so a limited history must erase them too. */
export async function expireLocalBackups(dir: string, historyMs: number): Promise<void> {
  await removeOlder(contractPaths(dir).backups, (name) => /^\d{8}T\d{6}Z-\w{8}(-from-\d+)?\.hpb/.test(name), historyMs)
}

async function removeOlder(folder: string, isMeant: (name: string) => boolean, ageMs: number): Promise<void> {
  for (const name of (await listIfThere(folder)).filter(isMeant)) {
    const found = await statOrNull(join(folder, name))
    if (found !== null && Date.now() - found.mtimeMs > ageMs) await removeAll(join(folder, name))
  }
}
