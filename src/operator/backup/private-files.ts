/**
 * The private files of a backup: all that lies in a node's directory and that no other part of the backup covers. They
 * are what a contract keeps beside its state, such as a signing key, and what cfg/ holds beside hp.cfg, such as a
 * certificate. No peer has a copy, so a file is saved unless there is a reason against it, and a note names what is not.
 *
 * No hash covers these files, and a running contract may change them at any moment. Therefore:
 * - A file that vanishes, changes or cannot be read never prevents the backup. But one that lacks a file does not count.
 * - No link outside cfg/ is followed, not even one that replaces a folder meanwhile. The contract would otherwise get
 *   files into the backup that its sandbox hides, and could read them after a restore.
 */

import { openSync, readSync, type Stats } from 'node:fs'
import {
  type FileHandle,
  lstat,
  mkdir,
  open,
  opendir,
  readFile,
  readlink,
  realpath,
  stat,
  symlink
} from 'node:fs/promises'
import { dirname, join, posix, relative, resolve } from 'node:path'
import { MIRROR_FOLDER } from '../../adapters/index.ts'
import { readPieces, readRange, withFd, withOpen } from '../../base/util/files.ts'
import { formatBytes } from '../../base/util/format.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { isContractDir, type NodeConfig } from '../../config/index.ts'
import { checkLinkTarget, checkName, OPEN_READ, PATH_BYTES_MAX } from '../../storage/state/index.ts'
import { type ArchiveReader, type ArchiveWriter, beginsLikeArchive, HEAD_BYTES } from './archive.ts'
import { BACKUP_FRAMES, PIECE_BYTES_MAX, readJson, showPath } from './entries.ts'
import { type ArchiveError, toArchiveError } from './errors.ts'
import type { FrameQueue } from './ledger-frames.ts'
import { findUnpacker, hasPackedName, type Unpacker, unpacksToArchive } from './packed.ts'
import { PRIVATE_ENTRIES_MAX } from './record.ts'

/** Other parts of a backup cover these, or the node makes them anew. */
const NOT_PRIVATE = ['bin', 'state', 'hist', 'log', 'cfg/hp.cfg', 'cfg/hp.cfg.moving', MIRROR_FOLDER, 'lost+found']
/** A node writes this file before each execution of a `hotpocket` contract. */
const PATCH = 'patch.cfg'
/** A restore writes these files itself. They are not in `NOT_PRIVATE`, because backups of older releases may hold them. */
const REWRITTEN = ['cfg/network-id', 'cfg/environment-copy']
/** From these sizes on, of one file or of all, the operator is told why the backup is large. */
const LARGE_BYTES = { file: 256 * 1024, all: 16 * 1024 * 1024 }
/** Each look into a compressed file starts a program, so the search ends after so many that hold something else. */
const UNPACKED_MAX = 32
const IS_ARCHIVE = 'a backup holds no other backups or exports'
const IS_OTHER_NODE = "that is another node's directory"
const IS_FOREIGN_LINK = 'a link must be relative, and stay within the node directory'
/** These omissions take nothing from the node. A link outside cfg/ leads to something installed, as in a Python venv. */
const HARMLESS = [IS_ARCHIVE, IS_OTHER_NODE, IS_FOREIGN_LINK]
const READ_ATTEMPTS = 3
const NAMES_SHOWN = 8

/** JSON of the frame. It gives no size, because a file may shrink while it is read. */
type PrivateEntry =
  | { kind: 'dir'; path: string }
  | { kind: 'file'; path: string; executable: boolean }
  | { kind: 'link'; path: string; target: string }

/** Returns why a backup cannot hold a private file with this path, or undefined. */
function checkPath(path: string): string | undefined {
  if (Buffer.byteLength(path) > PATH_BYTES_MAX) return 'it is too long'
  if (path === 'cfg' || NOT_PRIVATE.some((own) => `${path}/`.startsWith(`${own}/`))) return 'the node uses it'
  return path
    .split('/')
    .map(checkName)
    .find((problem) => problem !== undefined)
}

const depthOf = (path: string): number => path.split('/').length - 1
const stampOf = ({ ino, size, mtimeMs, ctimeMs }: Stats): string => `${ino} ${size} ${mtimeMs} ${ctimeMs}`

/** Reads synchronously, because for thousands of files the calls through the thread pool cost several times as much. */
function readHead(place: string): Buffer {
  const head = Buffer.alloc(HEAD_BYTES)
  return withFd(openSync(place, OPEN_READ), (fd) => head.subarray(0, readSync(fd, head, 0, HEAD_BYTES, 0)))
}

export function listSome(paths: string[]): string {
  const more = paths.length > NAMES_SHOWN ? ` and ${paths.length - NAMES_SHOWN} more` : ''
  // A contract chooses these names, and they end up in a terminal.
  return `${paths.slice(0, NAMES_SHOWN).sort().join(', ')}${more}`.replace(/\p{C}/gu, '?')
}

/** Lists a node's private files, and writes them into a backup. */
export class PrivateFiles {
  private readonly dir: string
  private readonly signal: AbortSignal | undefined
  /** Folders and links. A folder comes before what it holds. */
  #outline: PrivateEntry[] = []
  #files: { path: string; bytes: number; unpacker: Unpacker | undefined }[] = []
  /** The stamp that each saved file had before it was read. */
  readonly #saved = new Map<string, string>()
  /** Files whose content comes from memory. */
  readonly #given = new Map<string, Buffer>()
  /** The paths that are left out, by the reason. */
  readonly #omitted = new Map<string, string[]>()
  #tlsPaths: string[] = []
  /** The absolute targets of the links in cfg/ through which hp.cfg names a TLS file. See saved-certificate.ts. */
  readonly tlsLinks: Record<string, string> = {}

  private constructor(dir: string, signal: AbortSignal | undefined) {
    this.dir = dir
    this.signal = signal
  }

  static async list(config: NodeConfig, signal?: AbortSignal): Promise<PrivateFiles> {
    const found = new PrivateFiles(await realpath(config.dir), signal)
    const { tls } = config.users
    found.#tlsPaths = tls === null ? [] : [tls.certPath, tls.keyPath].map((path) => relative(config.dir, path))
    const ignored = [...NOT_PRIVATE, ...REWRITTEN, 'cfg/lost+found']
    if (config.consensus.interface === 'hotpocket') ignored.push(PATCH)
    const folders = ['cfg', '.']
    for (const folder of folders) await found.#attempt(folder, () => found.#listFolder(folder, ignored, folders))
    await found.#omitPackedArchives()
    // If not all fit, the small ones must, because keys are among them.
    let room = config.contract.limits.stateBytes
    for (const file of found.#files.splice(0).sort((a, b) => a.bytes - b.bytes)) {
      room -= file.bytes
      if (room >= 0) found.#files.push(file)
      else found.#omit(file.path, 'a backup holds no more than `contractstatebytes` of private files')
    }
    return found
  }

  /** Saves this content as a file of cfg/, in place of whatever is there. */
  replace(path: string, content: Buffer): void {
    const isOther = (other: string) => !`${other}/`.startsWith(`${path}/`)
    this.#outline = this.#outline.filter((entry) => isOther(entry.path))
    this.#files = this.#files.filter((file) => isOther(file.path))
    for (const [why, paths] of this.#omitted) {
      if (paths.some(isOther)) this.#omitted.set(why, paths.filter(isOther))
      else this.#omitted.delete(why)
    }
    this.#given.set(path, content)
  }

  /** Records that the node needs a file which the backup cannot have. */
  lack(path: string, why: string): void {
    this.#omit(path, why)
  }

  /** Names what a restored node may miss, with the reasons. It is complete once `write` has ended. */
  describeLacking(): string[] {
    return [...this.#omitted]
      .filter(([why]) => !HARMLESS.includes(why))
      .map(([why, paths]) => `${listSome(paths)} (${why})`)
  }

  get paths(): string[] {
    return [...this.#given.keys(), ...this.#files.map(({ path }) => path)]
  }

  get nonEmptyPaths(): string[] {
    return [...this.#given.keys(), ...this.#files.filter(({ bytes }) => bytes > 0).map(({ path }) => path)]
  }

  /** Reads a listed file. Returns undefined for a large one, or one that cannot be read, which `write` reports. */
  async readSmall(path: string): Promise<{ content: Buffer; mtimeMs: number } | undefined> {
    const file = await this.#open(path).catch(() => undefined)
    try {
      const found = await file?.stat()
      if (file === undefined || found === undefined || found.size > PIECE_BYTES_MAX) return undefined
      return { content: await readRange(file, 0, found.size), mtimeMs: found.mtimeMs }
    } catch {
      return undefined
    } finally {
      await file?.close()
    }
  }

  /** The content from `replace`, if any. */
  givenAt(path: string): Buffer | undefined {
    return this.#given.get(path)
  }

  /** Files, folders and links. */
  get count(): number {
    return this.#outline.length + this.#files.length + this.#given.size
  }

  /** True if `write` has saved the file at this absolute path. */
  async holds(place: string): Promise<boolean> {
    return this.#saved.has(posix.relative(this.dir, await realpath(place).catch(() => place)))
  }

  /** The notes of a backup that leaves all private files out. */
  describeAbsence(): string[] {
    const { paths } = this
    return paths.length === 0 ? [] : [`a backup without keys holds no private files, so it lacks ${listSome(paths)}`]
  }

  /** @returns notes for the operator */
  async write(archive: ArchiveWriter): Promise<string[]> {
    for (const entry of this.#outline) await writeEntry(archive, entry)
    for (const [path, content] of this.#given) {
      await writeEntry(archive, { kind: 'file', path, executable: false })
      for (let at = 0; at < content.length; at += PIECE_BYTES_MAX)
        await archive.write(BACKUP_FRAMES.piece, content.subarray(at, at + PIECE_BYTES_MAX))
    }
    for (const { path, bytes } of this.#files) {
      const file = await this.#attempt(path, () => this.#open(path))
      if (file === undefined) continue
      // A file that has grown to any size since it was listed must not hold up the backup.
      await this.#writeFile(archive, path, file, 2 * bytes + PIECE_BYTES_MAX)
        .catch((error: unknown) => Promise.reject(toArchiveError(error, `${listSome([path])} cannot be read`)))
        .finally(() => file.close())
    }
    const notes = [...this.#omitted].map(([why, paths]) => `it lacks ${listSome(paths)}: ${why}`)
    // Two files may belong together, as a database and its journal do. So all are compared at the end.
    const changed: string[] = []
    for (const [path, stamp] of this.#saved)
      if (stamp !== (await lstat(join(this.dir, path)).then(stampOf, () => ''))) changed.push(path)
    if (changed.length > 0)
      notes.push(
        `${listSome(changed)} changed during the backup, which may hold half of that change: if that matters, back up the stopped node`
      )
    return [...notes, ...this.#describeLarge()]
  }

  #describeLarge(): string[] {
    const files = this.#files.filter(({ path }) => this.#saved.has(path)).reverse()
    const total = files.reduce((sum, { bytes }) => sum + bytes, 0)
    const large = files.filter(({ bytes }, at) => bytes >= LARGE_BYTES.file || (at === 0 && total >= LARGE_BYTES.all))
    if (large.length === 0) return []
    const names = listSome(large.map(({ path, bytes }) => `${path} (${formatBytes(bytes)})`))
    return [
      `private files take ${formatBytes(total)} of it, mostly ${names}: move what the node does not need, such as earlier backups, out of its directory`
    ]
  }

  async #omitPackedArchives(): Promise<void> {
    let left = UNPACKED_MAX
    for (const file of this.#files.splice(0).sort((a, b) => b.bytes - a.bytes)) {
      this.signal?.throwIfAborted()
      const { path, unpacker } = file
      if (unpacker !== undefined && left > 0) {
        const looking = withOpen(open(join(this.dir, path), OPEN_READ), (each) => unpacksToArchive(each, unpacker))
        if (await looking.catch(() => false)) {
          this.#omit(path, IS_ARCHIVE)
          continue
        }
        left--
      }
      this.#files.push(file)
    }
  }

  #omit(path: string, why: string): undefined {
    const paths = this.#omitted.get(why) ?? []
    if (paths.at(-1) !== path) paths.push(path)
    this.#omitted.set(why, paths)
  }

  /** Turns a system's error into a note. What has vanished needs none. */
  async #attempt<T>(path: string, work: () => Promise<T>): Promise<T | undefined> {
    this.signal?.throwIfAborted()
    try {
      return await work()
    } catch (error) {
      const code = errorCodeOf(error)
      if (code === undefined || this.signal?.aborted) throw error
      return code === 'ENOENT' ? undefined : this.#omit(path, `that cannot be read (${code})`)
    }
  }

  async #listFolder(folder: string, ignored: string[], folders: string[]): Promise<void> {
    for await (const { name } of await opendir(join(this.dir, folder))) {
      const path = posix.join(folder, name)
      if (path === 'cfg' || ignored.includes(path)) continue
      if (this.count >= PRIVATE_ENTRIES_MAX)
        return this.#omit(`parts of ${folder}/`, `a backup holds no more than ${PRIVATE_ENTRIES_MAX} private files`)
      // U+FFFD replaces invalid UTF-8, so the decoded name does not lead to the file.
      if (name.includes('\uFFFD') || checkPath(path) !== undefined)
        this.#omit(path, 'a path must be UTF-8, and not too long')
      else await this.#attempt(path, () => this.#listEntry(path, folders))
    }
  }

  async #listEntry(path: string, folders: string[]): Promise<void> {
    const place = join(this.dir, path)
    const found = await lstat(place)
    if (found.isDirectory()) {
      if (await isContractDir(place)) return this.#omit(path, IS_OTHER_NODE)
      this.#outline.push({ kind: 'dir', path })
      folders.push(path)
    } else if (found.isSymbolicLink()) {
      const target = await readlink(place)
      if (checkLinkTarget(target, depthOf(path)) === undefined) this.#outline.push({ kind: 'link', path, target })
      else if (!path.startsWith('cfg/')) this.#omit(path, IS_FOREIGN_LINK)
      else if (this.#tlsPaths.some((named) => isWithin(named, path)))
        this.tlsLinks[path] = resolve(await realpath(dirname(place)), target)
      else if (!(await this.#followInCfg(path))) this.#omit(path, 'a link in cfg/ must lead to a file of up to 1 MiB')
    } else if (found.isFile()) {
      // Each backup in the node's directory would otherwise hold all earlier ones.
      const head = readHead(place)
      if (beginsLikeArchive(head) || hasPackedName(path)) this.#omit(path, IS_ARCHIVE)
      else this.#files.push({ path, bytes: found.size, unpacker: findUnpacker(head) })
    }
  }

  /** Only the operator can make a link in cfg/, as to a key on another volume. Returns true if its target is saved. */
  async #followInCfg(path: string): Promise<boolean> {
    const place = join(this.dir, path)
    const found = await stat(place).catch(() => null)
    if (found?.isFile() !== true || found.size > PIECE_BYTES_MAX) return false
    this.#given.set(path, await readFile(place))
    return true
  }

  async #open(path: string): Promise<FileHandle | undefined> {
    const place = join(this.dir, path)
    // cfg/ may be a link, which only the operator can change.
    const meant = path.startsWith('cfg/') ? join(await realpath(join(this.dir, 'cfg')), path.slice(4)) : place
    const file = await open(place, OPEN_READ)
    const real = await readlink(`/proc/self/fd/${file.fd}`).catch(() => realpath(place).catch(() => null))
    // Linux adds this word for a file that was replaced after it was opened.
    if ((real === meant || real === `${meant} (deleted)`) && (await file.stat()).isFile()) return file
    await file.close()
    return this.#omit(path, 'that was moved during the backup')
  }

  async #writeFile(archive: ArchiveWriter, path: string, file: FileHandle, bytesMax: number): Promise<void> {
    let found = await file.stat()
    let whole: Buffer | null = null
    // A small file is read again if it has changed meanwhile. A large one is streamed, and cannot be.
    for (let left = READ_ATTEMPTS; left > 0 && found.size <= PIECE_BYTES_MAX; left--) {
      whole = await readRange(file, 0, found.size)
      const after = await file.stat()
      if (stampOf(after) === stampOf(found) || left === 1) break
      ;[found, whole] = [after, null]
    }
    if (found.size > bytesMax) return this.#omit(path, 'that grew too fast during the backup')
    await writeEntry(archive, { kind: 'file', path, executable: (found.mode & 0o111) !== 0 })
    for await (const piece of whole === null ? readPieces(file, found.size, PIECE_BYTES_MAX) : [whole]) {
      this.signal?.throwIfAborted()
      if (piece.length > 0) await archive.write(BACKUP_FRAMES.piece, piece)
    }
    this.#saved.set(path, stampOf(found))
  }
}

function writeEntry(archive: ArchiveWriter, entry: PrivateEntry): Promise<void> {
  return archive.write(BACKUP_FRAMES.private, Buffer.from(JSON.stringify(entry)))
}

/**
 * Creates the private files of a backup in a new directory, for their owner alone. Each entry's parent was created here
 * and nothing is replaced, so no write can follow a link.
 */
export async function restorePrivateFiles(dir: string, archive: ArchiveReader, frames: FrameQueue): Promise<void> {
  const folders = new Set(['.', 'cfg'])
  for await (const payload of frames.takeAll(BACKUP_FRAMES.private)) {
    const { kind, path, executable, target } = readJson(archive, payload)
    if (typeof path !== 'string') throw archive.damaged('a private file has no path')
    const refuse = (why: string): ArchiveError => archive.damaged(`the private file ${showPath(path)} ${why}`)
    const problem = checkPath(path)
    if (problem !== undefined) throw refuse(`cannot have that path: ${problem}`)
    if (!folders.has(dirname(path))) throw refuse('is in no directory of the backup')
    const place = join(dir, path)
    try {
      if (kind === 'dir') {
        await mkdir(place, 0o700)
        folders.add(path)
      } else if (kind === 'link' && typeof target === 'string') {
        const wrong = checkLinkTarget(target, depthOf(path))
        if (wrong !== undefined) throw refuse(`is a link whose target ${wrong}`)
        await symlink(target, place)
      } else if (kind === 'file') {
        await withOpen(open(place, 'wx', executable === true ? 0o700 : 0o600), async (file) => {
          for await (const piece of frames.takeAll(BACKUP_FRAMES.piece)) await file.writeFile(piece)
        })
      } else throw refuse('is neither a directory nor a file nor a link')
    } catch (error) {
      if (errorCodeOf(error) === 'EEXIST') throw refuse('appears twice')
      throw toArchiveError(error, `${showPath(path)} cannot be restored`)
    }
  }
}
