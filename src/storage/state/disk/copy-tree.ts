/** Copies a directory for a command. Its files are mostly small, and the thread pool would cost more than the calls. */
import fs from 'node:fs'
import { Pacer } from '../../../base/util/pacer.ts'
import { errorCodeOf } from '../../../base/util/thrown.ts'
import { copyFile } from './copy-file.ts'

/**
 * Copies directories, files and symlinks. What disappears meanwhile is left out, because a running node may change the
 * source.
 *
 * @param isWanted is asked for each file, and may throw to end the copy
 */
export async function copyTree(
  source: string,
  target: string,
  isWanted: (path: string, bytes: number) => boolean = () => true,
  pacer = new Pacer()
): Promise<void> {
  if (pacer.due()) await pacer.pause()
  try {
    const stat = fs.lstatSync(source)
    if (stat.isSymbolicLink()) fs.symlinkSync(fs.readlinkSync(source), target)
    else if (stat.isFile() && isWanted(source, stat.size)) await copyFile(source, target, stat)
    else if (stat.isDirectory()) {
      fs.mkdirSync(target, { recursive: true })
      fs.chmodSync(target, stat.mode | 0o700)
      for (const name of fs.readdirSync(source))
        await copyTree(`${source}/${name}`, `${target}/${name}`, isWanted, pacer)
    }
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT' && errorCodeOf(error) !== 'ENOTDIR') throw error
  }
}
