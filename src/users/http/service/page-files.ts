/**
 * Looks up the static files of the web page that a program ships in bin/, for the HTTP server. The path comes from an
 * untrusted caller, so hidden files and symbolic links that leave the page's folder are treated as absent. Each file's
 * hash is cached until its inode, size or change time differs.
 */

import fs, { type Stats } from 'node:fs'
import { join, relative, sep } from 'node:path'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { isAbsence } from '../../../base/util/files.ts'
import { type ErrorCode, errorCodeOf } from '../../../base/util/thrown.ts'
import { describeFile, readPart } from '../../../governance/programs/files.ts'
import { isLeftOut } from '../../../governance/programs/left-out.ts'
import { CONTRACT_FILES_MAX } from '../../../governance/programs/manifest.ts'
import { PAGE_FOLDER } from '../../../governance/programs/page.ts'
import { findSecretKey, isNodeKey } from '../../../governance/programs/secret-keys.ts'
import type { PageFile } from '../types.ts'

/** A caller can ask for names that no file has: too long, with a zero byte, or with bytes that the file system refuses. */
const NO_SUCH_NAME = new Set<ErrorCode | undefined>([
  'ENAMETOOLONG',
  'ERR_INVALID_ARG_VALUE',
  'EILSEQ',
  'EINVAL',
  'ELOOP'
])

const stampOf = ({ ino, size, ctimeMs }: Stats): string => `${ino} ${size} ${ctimeMs}`

/** Hidden files, and files that a deploy leaves out, are not served. */
const isShown = (names: string[]): boolean =>
  names.every((name) => !name.startsWith('.')) && !isLeftOut(['bin', PAGE_FOLDER, ...names].join('/'))

/** Returns null unless the real path lies in the page's folder. A link could lead to the state, which users can write. */
function locate(bin: string, names: string[]): { place: string; info: Stats } | null {
  try {
    // Each page of an adapted server is looked for here first, and an exception would cost several times this call.
    if (fs.lstatSync(join(bin, PAGE_FOLDER), { throwIfNoEntry: false }) === undefined) return null
    const root = join(fs.realpathSync.native(bin), PAGE_FOLDER)
    const place = fs.realpathSync.native(join(root, ...names))
    return isShown(names) && isShown(relative(root, place).split(sep)) ? { place, info: fs.statSync(place) } : null
  } catch (error) {
    if (isAbsence(error) || NO_SUCH_NAME.has(errorCodeOf(error))) return null
    throw error
  }
}

export class PageFiles {
  readonly #hashes = new BoundedMap<string, { stamp: string; hash: Promise<string> }>(CONTRACT_FILES_MAX)

  async find(bin: string, names: string[]): Promise<PageFile | 'folder' | null> {
    const found = locate(bin, names)
    if (found?.info.isFile() !== true) return found?.info.isDirectory() ? 'folder' : null
    const { place, info } = found
    // An operator may have put a backup into bin/ by hand, or have deployed one with an older release.
    if (isNodeKey(await findSecretKey(place))) return null
    const stamp = stampOf(info)
    const read = async (offset: number, length: number) => {
      try {
        const piece = await readPart(place, offset, length)
        return piece.length === length && stampOf(fs.lstatSync(place)) === stamp ? piece : null
      } catch {
        return null
      }
    }
    return { bytes: info.size, hash: await this.#hashOf(place, stamp), read }
  }

  #hashOf(place: string, stamp: string): Promise<string> {
    const known = this.#hashes.get(place)
    if (known?.stamp === stamp) return known.hash
    const hash = describeFile(place, place).then((file) => file.hash)
    this.#hashes.set(place, { stamp, hash })
    hash.catch(() => this.#hashes.delete(place))
    return hash
  }
}
