import { constants } from 'node:fs'
import { access, copyFile, lstat, mkdir, open, readdir, readlink, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDir } from '../../base/durable-file.js'
import { removeAll, withOpen } from '../../base/files.js'

/** Copies files, folders and links. Links are not followed, and special files are left out. */
export async function copyFolder(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true })
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)]
    if (entry.isDirectory()) await copyFolder(source, target)
    else if (entry.isSymbolicLink()) await symlink(await readlink(source), target)
    else if (entry.isFile()) await copyFile(source, target, constants.COPYFILE_FICLONE)
  }
}

/** Makes everything below a folder survive a power cut. */
export async function syncFolder(folder: string): Promise<void> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) await syncFolder(path)
    else if (entry.isFile()) await withOpen(open(path, 'r'), (file) => file.sync())
  }
  await syncDir(folder)
}

/** Empties a folder in place, because it may be a mount point. A link is removed instead, and its target stays intact. */
export async function emptyFolder(folder: string): Promise<void> {
  if ((await lstat(folder).catch(() => null))?.isDirectory() !== true) return await removeAll(folder)
  for (const name of await readdir(folder)) await removeAll(join(folder, name))
}

/** Throws the system's error unless this process may copy and empty the folder. A link or a missing folder passes. */
export async function checkReplaceable(folder: string): Promise<void> {
  if ((await lstat(folder).catch(() => null))?.isDirectory() !== true) return
  await access(folder, constants.R_OK | constants.W_OK | constants.X_OK)
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    await (entry.isFile() ? access(path, constants.R_OK) : checkReplaceable(path))
  }
}
