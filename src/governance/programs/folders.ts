/** Copies and empties whole folders without following links. The program store replaces bin/ with these at a deploy. */

import fs, { constants } from 'node:fs'
import { access, copyFile, lstat, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { ifThere, removeAll } from '../../base/util/files.ts'
import { forEachFile, listBelow } from './files.ts'

/** Copies files, folders and links. Links are not followed, and special files are left out. */
export async function copyFolder(from: string, to: string): Promise<void> {
  const { folders, files, links } = await listBelow(from)
  await forEachFile(['', ...folders], async (path) => fs.mkdirSync(join(to, path), { recursive: true }))
  await forEachFile(links, async (path) => fs.symlinkSync(fs.readlinkSync(join(from, path)), join(to, path)))
  await forEachFile(files, (path) => copyFile(join(from, path), join(to, path), constants.COPYFILE_FICLONE))
}

/** Empties a folder in place, because it may be a mount point. A link is removed instead, and its target stays intact. */
export async function emptyFolder(folder: string): Promise<void> {
  if ((await ifThere(lstat(folder)))?.isDirectory() !== true) return await removeAll(folder)
  for (const name of await readdir(folder)) await removeAll(join(folder, name))
}

/** Throws the system's error unless this process may copy and empty the folder. A link or a missing folder passes. */
export async function checkReplaceable(folder: string): Promise<void> {
  if ((await ifThere(lstat(folder)))?.isDirectory() !== true) return
  const all = constants.R_OK | constants.W_OK | constants.X_OK
  await access(folder, all)
  const { folders, files } = await listBelow(folder)
  await forEachFile(folders, (path) => access(join(folder, path), all))
  await forEachFile(files, (path) => access(join(folder, path), constants.R_OK))
}
