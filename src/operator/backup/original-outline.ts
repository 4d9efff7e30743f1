/**
 * The original program has no agreed hash, so nothing shows that its bin/ has lost a file. A backup therefore records the
 * outline of that folder, by which retention.ts keeps a backup from before a change.
 */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { lstat, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { blake3Hex } from '../../base/crypto/index.ts'
import { ifThere } from '../../base/util/files.ts'
import { findOriginalRoot } from '../../config/index.ts'
import { toArchiveError } from './errors.ts'

const DIGEST_LENGTH = 12

async function listFiles(root: string, folder: string, found: [path: string, bytes: number][] = []) {
  for (const entry of (await ifThere(readdir(join(root, folder), { withFileTypes: true }))) ?? []) {
    const path = `${folder}/${entry.name}`
    if (entry.isDirectory()) await listFiles(root, path, found)
    else if (entry.isFile()) found.push([path, (await ifThere(lstat(join(root, path))))?.size ?? 0])
  }
  return found
}

/** Hashes the files' contents. Those that cannot be read are left to the backup, which reports them. */
export async function hashOriginal(dir: string): Promise<Buffer> {
  const [root, hash] = [await findOriginalRoot(dir), createHash('sha256')]
  for (const path of (await listFiles(root, 'bin')).map(([path]) => path).sort()) {
    try {
      for await (const piece of createReadStream(join(root, path))) hash.update(piece)
    } catch {
      hash.update(path)
    }
  }
  return hash.digest()
}

/** Hashes only names and sizes, as every release does. Links do not count, because a restore leaves some out. */
export async function outlineOriginal(dir: string): Promise<{ digest: string; bytes: number }> {
  const files = await listFiles(await findOriginalRoot(dir), 'bin').catch((error: unknown) => {
    throw toArchiveError(error, 'bin/ cannot be read')
  })
  files.sort(([a], [b]) => (a < b ? -1 : 1))
  return {
    digest: blake3Hex(Buffer.from(JSON.stringify(files))).slice(0, DIGEST_LENGTH),
    bytes: files.reduce((sum, [, bytes]) => sum + bytes, 0)
  }
}
