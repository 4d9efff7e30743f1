/** Writes a file under a temporary name, and moves it into place when it is complete and on disk. */
import { randomBytes } from 'node:crypto'
import { open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { ReserveError, spareBytes } from '../../base/system/disk-reserve.ts'
import { replaceDrafts } from '../../base/system/drafts.ts'
import { syncDir } from '../../base/util/durable-file.ts'
import { exists } from '../../base/util/files.ts'
import type { Send } from '../../base/util/send.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { ArchiveError, toArchiveError } from './errors.ts'

interface NewFileOptions {
  /** The disks of this node keep their reserve. */
  nodeDir?: string | undefined
  /** Gets the complete file from root. */
  owner?: { uid: number; gid: number }
}

/**
 * Only the owner can read the file, and a failure leaves nothing behind. Before a write would touch the disk's reserve,
 * the file gives its space back. The rest is only counted, so that the error can name the whole size.
 *
 * @param fill may send as another user, who cannot reach the folder
 * @throws ArchiveError 'exists' or 'io'; ReserveError
 */
export async function writeNewFile<T>(
  path: string,
  { nodeDir, owner }: NewFileOptions,
  fill: (send: Send) => Promise<T>
): Promise<T & { path: string; bytes: number }> {
  const folder = dirname(path)
  const draft = `${path}.${randomBytes(6).toString('hex')}.part`
  const refuse = (error: unknown): never => {
    if (errorCodeOf(error) !== 'ENOENT') throw toArchiveError(error, `${path} cannot be made`)
    throw new ArchiveError('io', `${path} cannot be created: there is no directory ${folder}`, { cause: error })
  }
  const fail = (error: unknown): never => {
    throw toArchiveError(error, `${path} cannot be written`)
  }
  if (await exists(path).catch(refuse))
    throw new ArchiveError('exists', `${path} already exists: name another file or remove it`)
  const file = await open(draft, 'wx', 0o600).catch(refuse)
  let [bytes, spare] = [0, 0]
  const measure = () => {
    try {
      spare = spareBytes(folder, nodeDir)
    } catch (error) {
      // Only Linux lets that user measure a folder that root holds open. Elsewhere, root's measurement must do.
      if (errorCodeOf(error) !== 'EACCES') throw error
    }
  }
  let fits = true
  const store = async (piece: Buffer) => {
    bytes += piece.length
    if (!fits) return
    measure()
    spare -= piece.length
    fits = spare >= 0
    if (!fits) return await file.truncate(0)
    for (let done = 0; done < piece.length;) done += (await file.write(piece, done)).bytesWritten
  }
  const finish = async () => {
    // Some file systems, such as FAT, have no owners.
    if (owner) await file.chown(owner.uid, owner.gid).catch(() => {})
    await file.sync()
    if (await exists(path))
      throw new ArchiveError('exists', `${path} was created by another process in the meantime: name another file`)
    await rename(draft, path)
    await file.close()
    await syncDir(folder)
  }
  try {
    await replaceDrafts(file, draft).then(measure).catch(refuse)
    const result = await fill((piece) => store(piece).catch(fail))
    if (!fits)
      throw new ReserveError(folder, bytes, { what: 'the file', nodeDir, otherwise: 'name a path on another disk' })
    await finish().catch(fail)
    return { ...result, path, bytes }
  } catch (error) {
    await file.close().catch(() => {})
    await rm(draft, { force: true }).catch(() => {})
    throw error
  }
}
