/**
 * Recognizes earlier backups that a script has compressed or encrypted into the node's directory. Each backup would
 * otherwise hold all earlier ones, and so double in size.
 *
 * A private file has no other copy, so it is never left out for merely looking compressed. It must unpack to a backup,
 * or have a backup's own extension.
 */
import { execFile } from 'node:child_process'
import type { FileHandle } from 'node:fs/promises'
import { readRange } from '../../base/util/files.ts'
import { beginsLikeArchive } from './archive.ts'

const PACKED_NAME = /\.hpb(\.(gz|xz|lzma|lz|lz4|lzo|zstd?|bz2|br|zip|7z|tar|tgz|age|gpg|pgp|asc|enc|aes))+$/i
/** Commands by the first bytes of their formats. Node.js cannot unpack these, but a machine that has packed one can. */
const UNPACKERS: Record<string, Unpacker> = {
  fd377a585a00: ['xz', '--memlimit=256MiB'],
  '28b52ffd': ['zstd'],
  '425a68': ['bzip2'],
  '04224d18': ['lz4']
}
/** No output comes before the end of the first block, and lz4's has up to 4 MiB. */
const INPUT_BYTES = 5 * 1024 * 1024
const OUTPUT_BYTES = 1024
const TIMEOUT_MS = 30_000

export type Unpacker = [program: string, ...options: string[]]

export const hasPackedName = (path: string): boolean => PACKED_NAME.test(path)

export function findUnpacker(head: Buffer): Unpacker | undefined {
  const hex = head.toString('hex', 0, 8)
  return Object.entries(UNPACKERS).find(([magic]) => hex.startsWith(magic))?.[1]
}

/** False also if the program is missing or fails. */
export async function unpacksToArchive(file: FileHandle, [program, ...options]: Unpacker): Promise<boolean> {
  const input = await readRange(file, 0, INPUT_BYTES)
  const limits = { encoding: 'buffer', maxBuffer: OUTPUT_BYTES, timeout: TIMEOUT_MS, killSignal: 'SIGKILL' } as const
  return await new Promise((resolve) => {
    const child = execFile(program, [...options, '-dc'], limits, (_, head) => resolve(beginsLikeArchive(head)))
    // The program is killed as soon as it has printed enough.
    child.stdin?.on('error', () => {}).end(input)
  })
}
