import { constants } from 'node:fs'
import { access, copyFile, lstat, mkdir, open, readdir, readlink, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDir } from '../../base/durable-file.js'
import { removeAll, withOpen } from '../../base/files.js'
import { forEachFile } from './files.js'

/** Copies files, folders and links. Links are not followed, and special files are left out. */
export async function copyFolder(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true })
  const entries = await readdir(from, { withFileTypes: true })
  await forEachFile(entries, async (entry) => {
    const [source, target] = [join(from, entry.name), join(to, entry.name)]
    if (entry.isSymbolicLink()) await symlink(await readlink(source), target)
    else if (entry.isFile()) await copyFile(source, target, constants.COPYFILE_FICLONE)
  })
  for (const entry of entries) if (entry.isDirectory()) await copyFolder(join(from, entry.name), join(to, entry.name))
}

/** Makes everything below a folder survive a power cut. */
export async function syncFolder(root: string): Promise<void> {
  const [folders, files] = [[root], [] as string[]]
  for (const folder of folders) {
    for (const entry of await readdir(folder, { withFileTypes: true })) {
      if (entry.isDirectory()) folders.push(join(folder, entry.name))
      else if (entry.isFile()) files.push(join(folder, entry.name))
    }
  }
  await forEachFile(files, (path) => withOpen(open(path, 'r'), (file) => file.sync()))
  await forEachFile(folders.reverse(), syncDir)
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
