/**
 * `backup --keep` into a folder that root can write to and the node cannot, such as /var/backups.
 *
 * The node's owner streams the backup into a file that root has opened. Root then rotates the folder, which
 * it holds open so that no rename can redirect it. Root opens no file of the node, and takes no path from its owner.
 */
import { mkdir } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { asUser, currentUser, ROOT } from '../../base/system/credentials.ts'
import { type PathWalk, withWalk } from '../../base/system/path-walk.ts'
import type { Send } from '../../base/util/send.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { BackupResult } from '../../operator/admin-api/index.ts'
import { withCopyLock } from '../../operator/backup/copies.ts'
import { requireMounted } from '../../operator/backup/mounts.ts'
import { checkBackupFolder } from '../../operator/backup/place.ts'
import { readBackupStatus } from '../../operator/backup/record.ts'
import { type NewBackup, rotateBackups } from '../../operator/backup/rotation.ts'
import { findBackupKey } from '../../operator/backup/saved-settings.ts'
import { CliError } from '../errors.ts'
import { untilSignal } from '../operator/long-task.ts'
import { readLedger } from '../operator/node-api.ts'
import { showFolder, writeForCaller } from './operator-files.ts'
import { refuseForeignLinks } from './owners.ts'

interface Order {
  folder: string
  keep: number
  holdsKeys: boolean
  write(send: Send, signal: AbortSignal): Promise<BackupResult>
}

/** Creates the folder if need be. The returned path leads to it until the walk is closed. */
async function holdFolder(walk: PathWalk, folder: string): Promise<string> {
  if (!walk.follow(folder).isWhole) await mkdir(`${await holdFolder(walk, dirname(folder))}/${basename(folder)}`, 0o700)
  const way = walk.follow(folder)
  if (!way.isWhole || way.last.kind !== 'folder') throw new CliError(`${folder} is not a folder`)
  refuseForeignLinks(way, way.last.uid)
  return way.last.pinned
}

/** Runs `work` as root on the held folder, and gives the folder its own name in all that the operator sees. */
function inFolder(folder: string, work: (held: string) => Promise<BackupResult>): Promise<BackupResult> {
  const run = async (walk: PathWalk) => {
    const held = await holdFolder(walk, folder).catch((error: unknown) => {
      throw new CliError(`backups cannot be kept in ${folder}: ${messageOf(error)}`)
    })
    const show = (text: string) => text.replaceAll(held, () => folder)
    const result = await work(held).catch(showFolder(held, folder))
    return { ...result, path: show(result.path), notes: result.notes.map(show) }
  }
  return asUser(ROOT, () => withWalk(run))
}

/** Call this as the node's owner. */
export async function rotateAsRoot(nodeDir: string, { folder, keep, holdsKeys, write }: Order): Promise<BackupResult> {
  const owner = currentUser()
  const findLedger = (seq: number) => asUser(owner, () => readLedger(nodeDir, seq))
  const publicKey = await findBackupKey(nodeDir)
  const latest = readBackupStatus(nodeDir).last?.path
  if (holdsKeys) await checkBackupFolder(nodeDir, folder)
  const ofDisk = await asUser(ROOT, () => requireMounted(folder, nodeDir, (work) => asUser(owner, work)))
  return await withCopyLock(nodeDir, () =>
    untilSignal((signal) => {
      const fill = async (send: Send, onContents: (made: BackupResult) => void) => {
        const made = await write(send, signal)
        // The checksum becomes a part of the file's name.
        if (made.sha256 !== undefined && (typeof made.sha256 !== 'string' || !/^[0-9a-f]{64}$/.test(made.sha256)))
          throw new CliError('the node has reported an invalid checksum')
        onContents(made)
        return { ...made, notes: [...ofDisk, ...made.notes] }
      }
      // The size decides how many older backups give way, so only what root has counted is believed.
      const save: NewBackup['write'] = (path, onContents) =>
        writeForCaller(path, { nodeDir, nodeOwner: owner }, (send) => fill(send, onContents))
      const backup: NewBackup = { write: save, holdsKeys, prunes: true, latest }
      return inFolder(folder, (held) =>
        rotateBackups({ folder: held, nodeDir, keep, publicKey, findLedger, uid: owner.uid, signal }, backup)
      )
    })
  )
}
