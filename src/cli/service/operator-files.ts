/** Under sudo, a command works as the service's account, and returns to root only for the files that the operator names. */
import { randomUUID } from 'node:crypto'
import { constants } from 'node:fs'
import { access, type FileHandle, lstat, open, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Readable } from 'node:stream'
import { syncDir } from '../../base/durable-file.js'
import { ifThere, withOpen } from '../../base/files.js'
import { asUser, hasLeftRoot, ROOT } from '../../system/credentials.js'
import { CliError } from '../errors.js'
import { untilSignal } from '../operator/long-task.js'
import { ACCOUNT, isHidden } from './places.js'

export async function openOperatorFile(path: string): Promise<Readable> {
  return (await (hasLeftRoot() ? asUser(ROOT, () => open(path)) : open(path))).createReadStream()
}

/** True if this command works on a service whose node cannot write into `folder`, or sees another one under that name. */
export async function isBeyondService(folder: string): Promise<boolean> {
  if (!hasLeftRoot()) return false
  try {
    const real = await ifThere(realpath(folder))
    if (real === null) return await isBeyondService(dirname(folder))
    await access(real, constants.W_OK)
    return isHidden(real)
  } catch {
    return true
  }
}

/** For a folder in which a contract runs. Root cannot step in there, because the account chooses that contract. */
export async function requireOpenToService(folder: string, use: 'read' | 'write to'): Promise<void> {
  if (!hasLeftRoot()) return
  await ifThere(access(folder, use === 'read' ? constants.R_OK : constants.W_OK)).catch(() => {
    throw new CliError(`the account ${ACCOUNT} cannot ${use} ${folder}: name a folder that is open to it, as in /tmp`)
  })
}

export function requireNewFile(path: string): Promise<void> {
  return asUser(ROOT, async () => {
    if ((await ifThere(lstat(path))) !== null) throw new CliError(`${path} is there already: choose another name`)
    if (!(await ifThere(stat(dirname(path))))?.isDirectory()) throw new CliError(`there is no folder ${dirname(path)}`)
  })
}

/** Copies a file for the user who has called sudo. The copy gets its name only when it is complete. */
export async function saveOperatorFile(source: FileHandle, path: string, nodeDir: string): Promise<void> {
  const { requireSpare } = await import('../../system/disk-reserve.js')
  const { SUDO_UID = 0, SUDO_GID = 0 } = process.env
  const partial = `${path}.${randomUUID()}.part`
  const save = async (signal: AbortSignal) => {
    requireSpare(dirname(path), (await source.stat()).size, {
      what: 'the file',
      otherwise: 'name another disk',
      nodeDir
    })
    await withOpen(open(partial, 'wx', 0o600), async (file) => {
      await writeFile(file, source.createReadStream(), { signal })
      // Some file systems, such as FAT, have no owners.
      await file.chown(Number(SUDO_UID), Number(SUDO_GID)).catch(() => {})
      await file.sync()
    })
    await requireNewFile(path)
    await rename(partial, path)
    await syncDir(dirname(path))
  }
  await asUser(ROOT, () => untilSignal(save).finally(() => rm(partial, { force: true })))
}
