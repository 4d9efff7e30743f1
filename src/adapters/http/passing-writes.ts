/**
 * Decides which writes of a read can be taken back under the running server, and how.
 *
 * Many servers add a line to a log or prolong a session in every GET, and a restart for each would make them useless.
 * But a server that keeps a file's content in memory would go on showing the discarded write to other users. So a write
 * is taken back only if the file's owner provides for that, and anything else still restarts the server:
 *
 * - The server has not read the file during its start. What it loads then, it may keep.
 * - The file is named as a log, a session, a cache or a temporary file, which others may rotate or remove at any time.
 *   Or it comes from the state, and the server has never read it.
 * - No process has it mapped, or open other than for appending. A log that is open is truncated, as logrotate does.
 * - If the server has read the file or made it, a name is not enough. The read is repeated, and the server must show
 *   that it goes by the file and not by its memory (`Doubt`).
 *
 * No rule short of a restart can prove what a server remembers, which is why the option `restart` exists.
 *
 * Access times tell what was read. With `relatime`, the first read of a file moves that time beyond its modification.
 */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { nextFileTime } from '../changes.js'

const LOG = /(^|[/._-])logs?($|[/._-])/i
const SESSION = /(^|[/._-])(sess|sessions?(id\w+)?)($|[/._-])/i
const CACHE = /(^|[/._-])(caches?|te?mp)($|[/._-])/i
/** The parts of a path that differ among files of one kind: an id or a hash, and folders named by its first digits. */
const ID = /(?=[\w-]*[\dA-Z])[\w-]{20,}|(?<=\/)[\da-f]{1,2}(?=\/)/g

export interface Write {
  path: string
  /** Undefined where the file is missing. */
  before: fs.BigIntStats | undefined
  after: fs.BigIntStats | undefined
  /** What the server's start has done with the file. */
  atStart: 'read' | 'written' | undefined
  /** How the server's processes hold the file. */
  hold: 'appending' | 'other' | undefined
}

/** `restore` makes the file what the state has. `leave` is for a new folder, whose maker may rely on it. */
export type Remedy = 'truncate' | 'restore' | 'leave' | 'restart'

export const wasRead = ({ atimeNs, mtimeNs }: fs.BigIntStats): boolean => atimeNs > mtimeNs

export const isNamedAsLog = (path: string): boolean => LOG.test(path)
export const isNamedAsSession = (path: string): boolean => SESSION.test(path)
/** Temporary files count too. */
export const isNamedAsCache = (path: string): boolean => CACHE.test(path)

const isUnread = ({ before, after }: Write): boolean =>
  before !== undefined && before.ino === after?.ino && !wasRead(before) && after.atimeNs === before.atimeNs

export function chooseRemedy(write: Write): Remedy {
  const { path, before, after, atStart, hold } = write
  if (atStart === 'read' || hold === 'other' || before?.isFile() === false) return 'restart'
  const isLog = isNamedAsLog(path)
  const isNamed = isLog || isNamedAsSession(path) || isNamedAsCache(path)
  if (after?.isFile() === false) return isNamed && before === undefined && after.isDirectory() ? 'leave' : 'restart'
  const isSameFile = before !== undefined && before.ino === after?.ino
  const hasGrown = before === undefined || (isSameFile && after.size > before.size)
  // The state lacks what the start has written, so the file cannot be restored from there.
  if (atStart === 'written') return isLog && hasGrown ? 'truncate' : 'restart'
  if (!isNamed && !isUnread(write)) return 'restart'
  if (hold === 'appending') return hasGrown && (isLog || isUnread(write)) ? 'truncate' : 'restart'
  return 'restore'
}

/** True if the server knows all that the file holds, and so could be keeping it in memory. */
export function mayBeRemembered(write: Write): boolean {
  const { before, after } = write
  return before === undefined ? after?.isFile() === true && after.size > 0n : !isUnread(write)
}

/** A server is taken to treat all files of one kind alike, such as the sessions that exist, or the new ones. */
export const kindOf = ({ path, before }: Pick<Write, 'path' | 'before'>): string =>
  `${before ? 'old' : 'new'} ${path.replace(ID, '*')}`

/** Reads a file, and leaves its access time alone. */
export function readQuietly(place: string): Buffer | undefined {
  const fd = openQuietly(place)
  if (fd === undefined) return undefined
  try {
    return fs.readFileSync(fd)
  } finally {
    fs.closeSync(fd)
  }
}

export function hashStart(place: string, bytes: bigint): string | undefined {
  const start = readQuietly(place)?.subarray(0, Number(bytes))
  return start && createHash('sha256').update(start).digest('hex')
}

/** A running server may have removed the file just now, or have made it unreadable. */
function openQuietly(place: string): number | undefined {
  try {
    return fs.openSync(place, fs.constants.O_RDONLY | fs.constants.O_NOATIME)
  } catch {
    return undefined
  }
}

/** Watches a file that the server may remember, while the read that has written it is repeated. */
export class Doubt {
  /** The server may replace the file, and its access time would be gone then. */
  readonly #fd: number | undefined
  readonly #size: bigint
  readonly #hash: string | undefined
  readonly #mtimeNs: bigint | undefined

  /** @param place where the written file lies */
  constructor(
    private readonly write: Write,
    private readonly place: string
  ) {
    this.#fd = openQuietly(place)
    this.#size = write.after?.size ?? 0n
    this.#hash = hashStart(place, this.#size)
    if (this.#fd === undefined) return
    // The file also looks changed, as a restored one does. A server that checks for that may keep it in memory.
    fs.futimesSync(this.#fd, 0, new Date())
    this.#mtimeNs = fs.fstatSync(this.#fd, { bigint: true }).mtimeNs
  }

  /**
   * Ends the watches, and returns true if all doubts are cleared. A cache may keep an entry in several files that differ
   * only in their extension, such as a page's parse tree and its HTML. It is enough that the server reads one of them.
   *
   * @param writes those to files that the first read has not written
   */
  static areCleared(doubts: Doubt[], writes: Write[]): boolean {
    const found = doubts.map((doubt) => ({ entry: entryOf(doubt.write), use: doubt.#end(writes) }))
    const read = new Set(found.flatMap(({ entry, use }) => (use === 'read' && entry !== undefined ? entry : [])))
    return found.every(({ entry = '', use }) => use !== 'unclear' && (use !== 'untouched' || read.has(entry)))
  }

  /** A new file is `added to` if the server has extended it as a log, or made another of its kind, as for each session. */
  #end(writes: Write[]): 'read' | 'added to' | 'untouched' | 'unclear' {
    if (this.#fd === undefined) return 'unclear'
    const { atimeNs, mtimeNs, size, ino } = fs.fstatSync(this.#fd, { bigint: true })
    fs.closeSync(this.#fd)
    const { path, before } = this.write
    if (atimeNs > 0n) return 'read'
    if (before !== undefined) return 'unclear'
    const isThere = fs.lstatSync(this.place, { bigint: true, throwIfNoEntry: false })?.ino === ino
    const isExtended = isThere && size > this.#size && hashStart(this.place, this.#size) === this.#hash
    const isSibling = (other: Write) => kindOf(other) === kindOf(this.write)
    if ((isExtended && isNamedAsLog(path)) || writes.some(isSibling)) return 'added to'
    return isThere && mtimeNs === this.#mtimeNs ? 'untouched' : 'unclear'
  }
}

/** Names the entry of a cache that a new file belongs to, if its name is an id or a hash with an extension. */
function entryOf({ path, before }: Write): string | undefined {
  const stem = before === undefined ? /^(.*[\w-])\.\w+$/.exec(path)?.[1] : undefined
  return stem?.replace(ID, '*').endsWith('*') ? stem : undefined
}

/** False on a file system that is mounted with `noatime`. Nothing can be taken back there. */
export async function keepsAccessTimes(folder: string): Promise<boolean> {
  const probe = `${folder}/access-probe`
  fs.writeFileSync(probe, 'x')
  await nextFileTime()
  fs.readFileSync(probe)
  const stats = fs.statSync(probe, { bigint: true })
  fs.rmSync(probe)
  return wasRead(stats)
}
