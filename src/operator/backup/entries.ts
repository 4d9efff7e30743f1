/**
 * The files, directories and symlinks within a backup, stored much as in tar: an entry frame describes each, and piece
 * frames follow with a file's content. A backup is untrusted input, so paths and link targets are validated, and a
 * restore cannot write outside its directory.
 */
import { closeSync, mkdirSync, openSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { errorCodeOf, orElse } from '../../base/util/thrown.ts'
import { checkLinkTarget, checkName, PATH_BYTES_MAX } from '../../storage/state/index.ts'
import type { ArchiveReader, ArchiveWriter } from './archive.ts'
import { ArchiveError, toArchiveError } from './errors.ts'
import type { FrameQueue } from './ledger-frames.ts'

/**
 * The frames that a backup adds to the chain's frames: the manifest, directory entries with their content, and small
 * stored values.
 */
export const BACKUP_FRAMES = { manifest: 16, entry: 17, piece: 18, meta: 19, earlier: 20, private: 21 } as const

export const PROGRAMS = 'hist/programs'
/** Matches the folder of the deployed programs, each program in it, and their content. */
const PROGRAM_PATH = /^hist\/programs($|\/[0-9a-f]{64}($|\/))/
/** A deployed program may have links, which stay within its own bin/. */
const IN_PROGRAM_BIN = /^hist\/programs\/[0-9a-f]{64}\/bin\//

export const PIECE_BYTES_MAX = 1024 * 1024
/** A manifest, an entry or a value, as JSON. */
export const JSON_BYTES_MAX = 256 * 1024

/** JSON of an entry frame; paths are relative, with slashes, below cfg/, bin/, state/ or hist/programs/. */
export type Entry =
  | { kind: 'dir'; path: string }
  | { kind: 'file'; path: string; bytes: number; executable: boolean }
  | { kind: 'link'; path: string; target: string }

export const showPath = (path: string): string => JSON.stringify(path.slice(0, 100))

export async function writeEntry(archive: ArchiveWriter, entry: Entry): Promise<void> {
  await archive.write(BACKUP_FRAMES.entry, Buffer.from(JSON.stringify(entry)))
}

/** Writes a file from `pieces`. @throws ArchiveError unless they add up to exactly `bytes` bytes */
export async function writeFileEntry(
  archive: ArchiveWriter,
  file: { path: string; bytes: number; executable: boolean },
  pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>
): Promise<void> {
  await writeEntry(archive, { kind: 'file', ...file })
  let written = 0
  for await (const piece of pieces) {
    written += piece.length
    if (piece.length > 0) await archive.write(BACKUP_FRAMES.piece, piece)
  }
  if (written !== file.bytes) {
    throw new ArchiveError('io', `${file.path} changed while it was read: try again`)
  }
}

/** Validates an entry, because an archive is untrusted input. */
export function readEntry(archive: ArchiveReader, payload: Buffer): Entry {
  const value = readJson(archive, payload)
  const { kind, path, bytes, executable, target } = value
  if (typeof path !== 'string') throw archive.damaged('an entry has no path')
  const shown = showPath(path)
  const problem = checkEntryPath(path)
  if (problem !== null) throw archive.damaged(`the path ${shown} of an entry is invalid: ${problem}`)
  if (kind === 'dir') return { kind, path }
  if (kind === 'file' && typeof bytes === 'number' && Number.isSafeInteger(bytes) && bytes >= 0) {
    return { kind, path, bytes, executable: executable === true }
  }
  if (kind === 'link' && typeof target === 'string' && (!PROGRAM_PATH.test(path) || IN_PROGRAM_BIN.test(path))) {
    const wrong = checkLinkTarget(target, path.replace(IN_PROGRAM_BIN, 'bin/').split('/').length - 2)
    if (wrong !== undefined) throw archive.damaged(`the target of the link ${shown} ${wrong}`)
    return { kind, path, target }
  }
  throw archive.damaged(`the entry ${shown} is neither a directory nor a file nor a link`)
}

export function readJson(archive: ArchiveReader, payload: Buffer): Record<string, unknown> {
  const value: unknown = orElse(() => JSON.parse(payload.toString('utf8')), null)
  if (typeof value === 'object' && value !== null) return value as Record<string, unknown>
  throw archive.damaged('a part that should be JSON is not')
}

/** Returns the reason why a backup cannot contain this path, or null if the path is valid. */
export function checkEntryPath(path: string): string | null {
  if (Buffer.byteLength(path) > PATH_BYTES_MAX + 16) return 'it is too long'
  const parts = path.split('/')
  for (const part of parts) {
    const problem = checkName(part)
    if (problem !== undefined) return `a name in it is wrong: ${problem}`
  }
  if (path === 'cfg/hp.cfg' || PROGRAM_PATH.test(path)) return null
  const [top] = parts
  return parts.length > 1 && (top === 'bin' || top === 'state') ? null : 'it is not below bin/ or state/'
}

/**
 * Creates entries below a private directory. Each entry's parent was created here and nothing is replaced, so no write
 * can follow a link. Only commands use it, and for small files the thread pool would cost more than the calls.
 */
export class EntryWriter {
  private readonly dir: string
  private readonly archive: ArchiveReader
  private readonly frames: FrameQueue
  /** The directories that exist so far. */
  readonly #dirs = new Set(['cfg', 'bin', 'state', 'hist'])

  constructor(dir: string, archive: ArchiveReader, frames: FrameQueue) {
    this.dir = dir
    this.archive = archive
    this.frames = frames
  }

  async write(entry: Entry): Promise<void> {
    if (!this.#dirs.has(dirname(entry.path))) {
      throw this.archive.damaged(`${showPath(entry.path)} is in no directory of the backup`)
    }
    const place = join(this.dir, entry.path)
    try {
      if (entry.kind === 'dir') {
        mkdirSync(place)
        this.#dirs.add(entry.path)
      } else if (entry.kind === 'link') symlinkSync(entry.target, place)
      else await this.#writeFile(entry, place)
    } catch (error) {
      if (errorCodeOf(error) === 'EEXIST') throw this.archive.damaged(`${showPath(entry.path)} appears twice`)
      throw toArchiveError(error, `${entry.path} cannot be restored`)
    }
  }

  async #writeFile({ path, bytes, executable }: Entry & { kind: 'file' }, place: string): Promise<void> {
    const usualMode = executable ? 0o755 : 0o644
    const mode = path.startsWith('cfg/') ? 0o600 : usualMode
    const file = openSync(place, 'wx', mode)
    try {
      for (let left = bytes; left > 0;) {
        const frame = await this.frames.take(BACKUP_FRAMES.piece)
        if (frame === null || frame.payload.length === 0 || frame.payload.length > left) {
          throw this.archive.damaged(`${showPath(path)} is not ${bytes} bytes long`)
        }
        writeFileSync(file, frame.payload)
        left -= frame.payload.length
      }
    } finally {
      closeSync(file)
    }
  }
}
