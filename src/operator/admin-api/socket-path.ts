/**
 * Locates the admin socket. The path of a Unix socket is limited to about 100 bytes, but a node's directory may lie
 * deeper than that, so both server and client reach it through a short temporary alias if necessary.
 */

import { constants } from 'node:fs'
import { open, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { isReachable, removeAll } from '../../base/util/files.ts'
import { makeUniqueDir } from '../../base/util/unique-dir.ts'

/** sun_path holds 108 bytes on Linux and 104 on macOS, the zero byte included. */
const MAX_SOCKET_PATH_BYTES = 100

export interface ShortPath {
  path: string
  release(): Promise<void>
}

export function adminSocketPath(dir: string): string {
  return resolve(dir, 'hist', 'admin.sock')
}

const fits = (path: string) => Buffer.byteLength(path) <= MAX_SOCKET_PATH_BYTES

/** Shortens the path through a descriptor of the folder. This needs Linux, but no writable directory. */
async function throughDescriptor(socket: string): Promise<ShortPath | null> {
  const folder = await open(dirname(socket), constants.O_RDONLY | constants.O_DIRECTORY)
  const path = `/proc/self/fd/${folder.fd}/${basename(socket)}`
  if (await isReachable(dirname(path))) return { path, release: () => folder.close() }
  await folder.close()
  return null
}

/** Shortens the path through a symbolic link in the temporary directory. */
export async function throughLink(socket: string): Promise<ShortPath> {
  const base = fits(join(tmpdir(), 'hp-XXXXXX', 'd', basename(socket))) ? tmpdir() : '/tmp'
  const place = await makeUniqueDir(join(base, 'hp-'))
  await symlink(dirname(socket), join(place, 'd'))
  return { path: join(place, 'd', basename(socket)), release: () => removeAll(place) }
}

/** Returns an alias of a socket path that is short enough for bind and connect. The caller releases it afterwards. */
export async function shortSocketPath(socket: string): Promise<ShortPath> {
  if (fits(socket)) return { path: socket, release: async () => {} }
  return (await throughDescriptor(socket)) ?? throughLink(socket)
}
