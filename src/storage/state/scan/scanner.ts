/**
 * Computes the Merkle tree of a directory after each execution, incrementally. Three shortcuts keep the cost
 * proportional to what has changed:
 *
 * - An entry for which inotify has reported nothing is skipped (dir-watch.ts).
 * - A file whose stat data are unchanged keeps its hashes (tracked.ts).
 * - Of a file that the node itself has written, at most the written blocks are read (own-writes.ts).
 *
 * A scan can also write. It normalises permissions and splits hard links, because the root covers neither and all nodes
 * must present the same files to the next execution. For a rollback, it removes entries that are invalid or unwanted.
 *
 * The check for changes from outside is a scan too. It lists what differs from the expected tree, and removes nothing.
 */

import fs, { type BigIntStats } from 'node:fs'
import path from 'node:path'
import { Pacer } from '../../../base/util/pacer.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import { errorCodeOf } from '../../../base/util/thrown.ts'
import { copyFile } from '../disk/copy-file.ts'
import {
  isDenied,
  isInterference,
  isNotAFile,
  isStateError,
  isUnreadable,
  StateError,
  toStateError
} from '../disk/errors.ts'
import { DIR_MODE, EXECUTABLE_MODE, FILE_MODE } from '../disk/files.ts'
import { DEPTH_MAX, PATH_BYTES_MAX, type StateLimits } from '../disk/limits.ts'
import { LINKED_STATE } from '../disk/places.ts'
import { changedBlocks } from '../tree/changes.ts'
import type { Update } from '../tree/name-map.ts'
import {
  checkLinkTarget,
  checkName,
  type DirNode,
  decodeText,
  type LinkNode,
  sameNode,
  type TreeNode
} from '../tree/tree.ts'
import type { DirWatch } from './dir-watch.ts'
import { hashFile } from './hash-file.ts'
import type { OwnWrites } from './own-writes.ts'
import {
  asDir,
  asFile,
  countBytes,
  countEntries,
  hasSameSnapshotStat,
  hasSameStat,
  isCoarse,
  isTrusted,
  NOTHING_TRACKED,
  type Tracked,
  type TrackedDir,
  type TrackedFile,
  trackFile,
  trustAt,
  updateTracked
} from './tracked.ts'

/** An entry that the expected tree lacks, or has with other content. */
export interface ForeignEntry {
  file: string | Buffer
  /** The path inside the state, which is '' for something in the place of the state directory itself. */
  rel: string
  isAdded: boolean
}

export interface ScanOptions {
  dir: string
  /** A directory on the same file system, used to split hard links and to remove deep trees. */
  scratchDir: string
  limits: StateLimits
  /** What the last scan returned. */
  last: TrackedDir | undefined
  /** Reports which entries may differ from `last`. Without it, every entry is checked. */
  watch?: DirWatch | undefined
  /** Reports which parts of large files may differ from `last`. Without it, a changed file is read whole. */
  writes?: OwnWrites | undefined
  /** True for the snapshot, whose files are compared by `hasSameSnapshotStat`. */
  isSnapshot?: boolean
  /** False if a file can change without its timestamps, in which case every file is read. Defaults to true. */
  hasTrueTimes?: boolean
  /**
   * If the clock was set back since the last scan, the earliest time that it can have shown. A file with a later ctime
   * is read, because a second change could have got the same ctime.
   */
  rewoundToMs?: number | undefined
  /**
   * What to do with an entry that cannot be part of a state. With 'remove', an unreadable file counts as missing. The
   * file is kept until it is replaced, because a later read may succeed. With 'list', every entry that differs from
   * `wanted` counts as missing, and is added to `foreign`.
   */
  unsupported: 'throw' | 'remove' | 'list'
  /** Called for each file that counts as missing because it cannot be read. */
  onUnreadable?: (file: string) => void
  /** The tree that is about to be restored. Entries that cannot help to restore it are removed without being read. */
  wanted?: DirNode
  /** 'modes' restores the owner's permission bits. 'all' also splits hard links into separate files. */
  normalise: 'nothing' | 'modes' | 'all'
}

export class ScanStats {
  entries = 0
  bytes = 0
  /** Entries whose stat data were read. */
  checkedEntries = 0
  /** Files whose content was read. */
  hashedFiles = 0
  hashedBytes = 0
  /** The part of those files and bytes that was read because of the node's own writes. */
  patchedFiles = 0
  patchedBytes = 0
}

const { S_IFMT, S_IFREG, S_IFDIR, S_IFLNK } = fs.constants

/** A directory that is being scanned. */
interface Visit {
  dir: string
  /** The path inside the state with a trailing slash, or '' for the top. */
  prefix: string
  depth: number
  last: TrackedDir | undefined
  wanted: DirNode | undefined
  watch: DirWatch | undefined
}

/** A file larger than twice its wanted size plus this margin is cheaper to rewrite than to read. */
const REWRITE_MARGIN_BYTES = 1024 * 1024

/** True if removing the entry and restoring `wanted` from scratch is cheaper than reading and patching it. */
function isCheaperToRewrite(stat: BigIntStats, wanted: TreeNode | undefined): boolean {
  if (wanted === undefined) return true
  const type = Number(stat.mode) & S_IFMT
  if (wanted.kind === 'dir') return type !== S_IFDIR
  if (wanted.kind === 'link') return type !== S_IFLNK
  return type !== S_IFREG || stat.nlink > 1n || Number(stat.size) > 2 * wanted.size + REWRITE_MARGIN_BYTES
}

/** False if the stat data alone show that the entry is not the wanted one. */
function mayBe(stat: BigIntStats, wanted: TreeNode | undefined): boolean {
  if (wanted?.kind === 'file') return stat.isFile() && Number(stat.size) === wanted.size
  return wanted?.kind === 'dir' ? stat.isDirectory() : wanted?.kind === 'link' && stat.isSymbolicLink()
}

/** A file whose executable bit alone differs holds nothing that would have to be kept. */
function hasContentOf(found: TreeNode, wanted: TreeNode | undefined): boolean {
  if (found.kind === 'dir') return wanted?.kind === 'dir'
  if (sameNode(found, wanted)) return true
  if (found.kind !== 'file' || wanted?.kind !== 'file') return false
  return found.size === wanted.size && changedBlocks(found, wanted).next().done === true
}

/** True for the errors that an entry causes which another user owns, or which somebody is changing just now. */
function isForeignError(error: unknown): boolean {
  return isStateError(error, 'unsupported-entry') || isInterference(error) || isUnreadable(error) || isDenied(error)
}

const KINDS: ReadonlyMap<number, string> = new Map([
  [fs.constants.S_IFIFO, 'a named pipe'],
  [fs.constants.S_IFCHR, 'a character device'],
  [fs.constants.S_IFBLK, 'a block device'],
  [fs.constants.S_IFSOCK, 'a socket']
])

/** One walk over a directory tree. Reads only what changed since `options.last`. */
export class Scanner {
  readonly stats = new ScanStats()
  readonly foreign: ForeignEntry[] = []
  /** The latest ctime that an entry had before the scan could normalise it. */
  newestCtimeNs = 0n
  /** True if a file has another inode than at the last scan. */
  hasReplacedFiles = false
  readonly #options: ScanOptions
  readonly #pacer = new Pacer()
  #copies = 0

  constructor(options: ScanOptions) {
    this.#options = options
  }

  async run(): Promise<TrackedDir> {
    const { dir, last, wanted, watch } = this.#options
    try {
      const stat = fs.lstatSync(dir, { bigint: true, throwIfNoEntry: false })
      this.newestCtimeNs = stat?.ctimeNs ?? 0n
      if (stat === undefined || (Number(stat.mode) & S_IFMT) !== S_IFDIR) {
        if (this.#options.unsupported === 'throw') {
          const found = stat?.isSymbolicLink() ? LINKED_STATE : 'is gone or is not a directory'
          throw new StateError('unsupported-entry', `the state directory itself ${found}`)
        }
        if (this.#options.unsupported === 'list' && stat !== undefined) {
          this.foreign.push({ file: dir, rel: '', isAdded: true })
          return NOTHING_TRACKED
        }
        await removeTree(dir, this.#options.scratchDir)
        // The parent is not created. If it is missing, the whole node directory was moved.
        fs.mkdirSync(dir)
      } else this.#normaliseMode(dir, '', stat)
      return await this.#scanDir({ dir, prefix: '', depth: 0, last, wanted, watch })
    } catch (error) {
      throw toStateError(error, `scanning ${dir}`)
    }
  }

  async #scanDir(visit: Visit): Promise<TrackedDir> {
    const { last = NOTHING_TRACKED, watch } = visit
    const isListing = this.#options.unsupported === 'list'
    const polled = watch?.namesToCheck()
    const names = polled ?? (await this.#readNames(visit))
    const before: (Tracked | undefined)[] = []
    // The totals of the known entries that are not among the names.
    let { entries, bytes } = last
    for (const name of names) {
      if (this.#pacer.due()) await this.#pacer.pause()
      const known = last.children.get(name)
      before.push(known)
      entries -= countEntries(known)
      bytes -= countBytes(known)
    }
    const updates: Update<Tracked>[] = []
    if (polled !== undefined) {
      this.#countEntries(entries)
      this.#countBytes(bytes)
    } else if (entries > 0) {
      for (const name of await this.#findRemoved(last, names)) updates.push([name, undefined])
    }
    for (const [at, name] of names.entries()) {
      if (this.#pacer.due()) await this.#pacer.pause()
      const known = before[at]
      const found = await (isListing ? this.#compareEntry(visit, name, known) : this.#scanEntry(visit, name, known))
      // A file that is checked just before an execution is likely to be opened, which would end a new watch.
      watch?.checked(name, found, found === known && !isListing)
      if (found !== undefined) this.#countEntries(1)
      if (found !== known) updates.push([name, found])
    }
    if (visit.last !== undefined && updates.length === 0) return last
    return await updateTracked(last, updates, this.#pacer)
  }

  async #findRemoved(last: TrackedDir, names: readonly string[]): Promise<string[]> {
    const present = new Set<string>()
    for (const name of names) {
      if (this.#pacer.due()) await this.#pacer.pause()
      present.add(name)
    }
    const removed: string[] = []
    for (const name of last.children.keys()) {
      if (this.#pacer.due()) await this.#pacer.pause()
      if (!present.has(name)) removed.push(name)
    }
    return removed
  }

  /** Returns undefined if the entry is missing or foreign. */
  async #compareEntry(parent: Visit, name: string, known: Tracked | undefined): Promise<Tracked | undefined> {
    const file = `${parent.dir}/${name}`
    const wanted = parent.wanted?.children.get(name)
    try {
      const found = await this.#scanEntry(parent, name, known)
      if (found === undefined || hasContentOf(found.node, wanted)) return found
    } catch (error) {
      if (!isForeignError(error)) throw error
      if (isNotAFile(error) && !fs.existsSync(file)) return undefined
    }
    return this.#list(file, parent.prefix + name, wanted)
  }

  #list(file: string | Buffer, rel: string, wanted: TreeNode | undefined): undefined {
    this.foreign.push({ file, rel, isAdded: wanted === undefined })
  }

  /** Returns undefined if the entry is missing or was removed. */
  async #scanEntry(parent: Visit, name: string, known: Tracked | undefined): Promise<Tracked | undefined> {
    const file = `${parent.dir}/${name}`
    this.stats.checkedEntries++
    let stat = fs.lstatSync(file, { bigint: true, throwIfNoEntry: false })
    if (stat === undefined) return undefined
    if (stat.ctimeNs > this.newestCtimeNs) this.newestCtimeNs = stat.ctimeNs
    const last = asFile(known)
    const rel = parent.prefix + name
    if (last !== undefined && this.#isUnchanged(rel, last, stat)) {
      this.#countBytes(countBytes(last))
      return last
    }
    const { depth } = parent
    const wanted = parent.wanted?.children.get(name)
    if (this.#options.unsupported === 'list') {
      if (!mayBe(stat, wanted)) return this.#list(file, rel, wanted)
    } else if (this.#options.wanted !== undefined && isCheaperToRewrite(stat, wanted)) {
      await removeTree(file, this.#options.scratchDir)
      return undefined
    }
    if (rel.length * 3 > PATH_BYTES_MAX && Buffer.byteLength(rel) > PATH_BYTES_MAX) {
      return this.#reject(file, rel, `its path is longer than ${PATH_BYTES_MAX} bytes`)
    }
    const type = Number(stat.mode) & S_IFMT
    if (type === S_IFREG) {
      stat = await this.#normaliseFile(file, rel, stat)
      this.hasReplacedFiles ||= last !== undefined && last.ino !== stat.ino
      return this.#scanFile(file, rel, stat, last).catch((error: unknown) => {
        if (this.#options.unsupported !== 'remove' || !isUnreadable(error)) throw error
        this.#options.onUnreadable?.(rel)
        return undefined
      })
    }
    if (type === S_IFDIR) {
      if (depth + 1 > DEPTH_MAX) return this.#reject(file, rel, `directories are nested deeper than ${DEPTH_MAX}`)
      this.#normaliseMode(file, rel, stat)
      return this.#scanDir({
        dir: file,
        prefix: `${rel}/`,
        depth: depth + 1,
        last: asDir(known),
        wanted: wanted?.kind === 'dir' ? wanted : undefined,
        watch: parent.watch?.enter(name)
      })
    }
    if (type === S_IFLNK) return this.#scanLink(file, rel, depth, stat, last)
    return this.#reject(file, rel, `it is ${KINDS.get(type) ?? 'of an unknown kind'}`)
  }

  async #scanFile(file: string, rel: string, stat: BigIntStats, last: TrackedFile | undefined): Promise<TrackedFile> {
    this.#countBytes(Number(stat.size))
    const hashed = await hashFile(
      file,
      rel,
      this.#pacer,
      this.#hasReliableTimes(stat) ? last : undefined,
      this.#options.writes
    )
    this.stats.hashedFiles++
    this.stats.hashedBytes += hashed.readBytes
    if (hashed.isPatched) {
      this.stats.patchedFiles++
      this.stats.patchedBytes += hashed.readBytes
    }
    this.#countBytes(hashed.node.size - Number(stat.size))
    const node = last !== undefined && sameNode(last.node, hashed.node) ? last.node : hashed.node
    const tracked = trackFile(node, hashed.stat, hashed.nowMs)
    if (this.#options.writes?.isSettled(rel, hashed.stat) === true) return { ...tracked, trust: 'always' }
    return hashed.racyBytes === undefined ? tracked : { ...tracked, racyBytes: hashed.racyBytes }
  }

  async #scanLink(file: string, rel: string, depth: number, stat: BigIntStats, last: TrackedFile | undefined) {
    const nowMs = Date.now()
    const target = decodeText(fs.readlinkSync(file, 'buffer'))
    const wrong = target === undefined ? 'is not valid UTF-8' : checkLinkTarget(target, depth)
    if (target === undefined || wrong !== undefined) {
      return this.#reject(file, rel, `it is a symlink whose target ${wrong}; only relative targets inside it are kept`)
    }
    const node: LinkNode = { kind: 'link', target }
    return trackFile(last !== undefined && sameNode(last.node, node) ? last.node : node, stat, nowMs)
  }

  #isUnchanged(rel: string, last: TrackedFile, stat: BigIntStats): boolean {
    const isSame = this.#options.isSnapshot ? hasSameSnapshotStat(rel, last, stat) : hasSameStat(last, stat)
    // The same times can hide only a write within one clock tick of the contract's own. To read each file that the last
    // execution has changed, for that case, would make the check grow with those files.
    const { unsupported, rewoundToMs } = this.#options
    if (unsupported === 'list' && rewoundToMs === undefined && !isCoarse(stat.ctimeNs)) return isSame
    return isSame && isTrusted(last) && this.#hasReliableTimes(stat)
  }

  #hasReliableTimes({ ctimeNs }: BigIntStats): boolean {
    const { rewoundToMs, hasTrueTimes = true } = this.#options
    const mayRepeat = rewoundToMs !== undefined && trustAt(rewoundToMs, ctimeNs) !== 'always'
    return hasTrueTimes && !mayRepeat
  }

  #countEntries(entries: number): void {
    this.stats.entries += entries
    if (this.stats.entries > this.#options.limits.entries) {
      throw new StateError('limit', `the state has more than ${this.#options.limits.entries} entries`)
    }
  }

  #countBytes(bytes: number): void {
    this.stats.bytes += bytes
    if (this.stats.bytes > this.#options.limits.bytes) {
      throw new StateError('limit', `the files of the state have more than ${this.#options.limits.bytes} bytes`)
    }
  }

  async #reject(file: string | Buffer, rel: string, reason: string): Promise<undefined> {
    if (this.#options.unsupported === 'throw') {
      const shown = JSON.stringify(rel.length > 200 ? `${rel.slice(0, 200)}...` : rel)
      throw new StateError('unsupported-entry', `${shown} cannot be part of the state: ${reason}`, { path: rel })
    }
    if (this.#options.unsupported === 'list') return this.#list(file, rel, undefined)
    await removeTree(file, this.#options.scratchDir)
    return undefined
  }

  /** The names in a directory; those that cannot be in a state are rejected. */
  async #readNames({ dir, prefix }: Visit): Promise<string[]> {
    const names = fs.readdirSync(dir)
    // A byte that is not UTF-8 is read as this character, which a name may also have by itself.
    if (!names.some((name) => name.includes('\ufffd'))) return names
    const valid: string[] = []
    for (const bytes of fs.readdirSync(dir, 'buffer')) {
      const name = decodeText(bytes)
      if (name !== undefined && checkName(name) === undefined) valid.push(name)
      else {
        const shown = prefix + bytes.toString('latin1')
        await this.#reject(Buffer.concat([Buffer.from(`${dir}/`), bytes]), shown, 'its name is not valid UTF-8')
      }
    }
    return valid
  }

  /** The owner's permissions decide what the next execution can do, so they must be equal on all nodes. */
  #normaliseMode(file: string, rel: string, stat: BigIntStats): boolean {
    if (this.#options.normalise === 'nothing') return false
    const mode = Number(stat.mode) & 0o7777
    const isDir = (Number(stat.mode) & S_IFMT) === S_IFDIR
    const wanted = isDir ? DIR_MODE : mode & 0o100 ? EXECUTABLE_MODE : FILE_MODE
    if ((mode & 0o7700) === (wanted & 0o7700)) return false
    try {
      fs.chmodSync(file, (wanted & 0o700) | (mode & 0o077))
      return true
    } catch (error) {
      if (errorCodeOf(error) !== 'EPERM') throw error
      throw new StateError('unsupported-entry', `${JSON.stringify(rel)} belongs to another user of this machine`, {
        path: rel,
        cause: error
      })
    }
  }

  /** Replaces a hard link by a separate file, because copies of the state on other nodes have no hard links. */
  async #normaliseFile(file: string, rel: string, stat: BigIntStats): Promise<BigIntStats> {
    if (stat.nlink > 1n && this.#options.normalise === 'all') {
      this.#countBytes(Number(stat.size))
      // Copying needs read permission. Otherwise the mode is left alone, because other links may lie outside the state.
      if ((Number(stat.mode) & 0o400) === 0) this.#normaliseMode(file, rel, stat)
      const copy = path.join(this.#options.scratchDir, `copy-${this.#copies++}`)
      await fs.promises.rm(copy, { force: true })
      try {
        await copyFile(file, copy)
        fs.chmodSync(copy, Number(stat.mode) & 0o100 ? EXECUTABLE_MODE : FILE_MODE)
        fs.renameSync(copy, file)
      } catch (error) {
        fs.rmSync(copy, { force: true })
        throw error
      }
      this.stats.bytes -= Number(stat.size)
    } else if (!this.#normaliseMode(file, rel, stat)) return stat
    return fs.lstatSync(file, { bigint: true })
  }
}
