/** A backup as an operator orders it, of a running or a stopped node. */
import { resolve } from 'node:path'
import { contractPaths, isScratchPath, loadConfig, removeAbandonedScratch } from '../../config/index.ts'
import type { BackupRequest, BackupResult } from '../admin-api/index.ts'
import type { ArchiveTarget } from './archive.ts'
import { toArchiveError } from './errors.ts'
import { requireMounted } from './mounts.ts'
import { checkBackupFolder } from './place.ts'
import { readBackupStatus, recordBackup } from './record.ts'
import { rotateBackups } from './rotation.ts'
import { type BackupOptions, type BackupParts, writeBackup } from './write-backup.ts'

export type BackupOrder = BackupOptions & Omit<BackupRequest, 'path'>

/** @throws ArchiveError; ReserveError */
export async function backUp(parts: BackupParts, path: ArchiveTarget, order: BackupOrder): Promise<BackupResult> {
  const { dir } = parts
  const { keep, only, signal } = order
  const write = (file: ArchiveTarget) => writeBackup(parts, file, order)
  await removeAbandonedScratch(dir)
  // Only the command knows whether a stream or a temporary file has become a backup, so neither is recorded here.
  if (typeof path !== 'string' || isScratchPath(path)) return await write(path)
  const run = async (): Promise<BackupResult> => {
    if (keep === undefined) return await write(path)
    // The rotation makes the folder, and even an empty one would change the state.
    if (order.keys !== false) await checkBackupFolder(dir, path)
    const { publicKey } = (parts.running?.config ?? (await loadConfig(dir, { checkFiles: false, needsKey: false })))
      .keys
    const findLedger = async (seq: number) => (await parts.ledgers.rangeOf(seq)).link(seq)
    const rotation = { folder: resolve(path), nodeDir: dir, keep, only, publicKey, findLedger, signal }
    const ofDisk = await requireMounted(rotation.folder, dir).catch((error: unknown) => {
      throw toArchiveError(error, `backups cannot be kept in ${rotation.folder}`)
    })
    const made = await rotateBackups(rotation, {
      write: (file, onContents) => writeBackup(parts, file, { ...order, onContents }),
      holdsKeys: order.keys !== false,
      prunes: order.prune !== false,
      latest: readBackupStatus(dir).last?.path
    })
    return { ...made, notes: [...ofDisk, ...made.notes] }
  }
  // Only a backup that can bring the node back may silence the alerts. The console's are lost with the node's directory.
  if (order.keys === false || resolve(path) === resolve(contractPaths(dir).backups)) return await run()
  return await recordBackup(dir, run, signal)
}
