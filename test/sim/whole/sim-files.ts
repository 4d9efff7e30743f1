import { constants } from 'node:fs'
import type { Random } from '../random.ts'

type DataChange = { at: number; bytes: Buffer } | { size: number }
/** What one call changes in directories, whole or not at all: the inode of a name, or that it is gone. */
type NameChange = { dir: number; name: string; ino: number | null }[]

const NOTHING = Buffer.alloc(0)

/** Bytes that grow. */
class Bytes {
  #buffer: Buffer = NOTHING
  /** Others hold the same buffer: it is copied before it changes. */
  #isShared = true
  size = 0

  get view(): Buffer {
    return this.#buffer.subarray(0, this.size)
  }

  apply(change: DataChange): void {
    if ('size' in change) {
      this.#resize(change.size)
    } else if (change.at === 0 && change.bytes.length >= this.size) {
      this.share(change.bytes)
    } else {
      const end = change.at + change.bytes.length
      this.#reserve(end)
      change.bytes.copy(this.#buffer, change.at)
      this.size = Math.max(this.size, end)
    }
  }

  /** @param bytes not to be changed by anybody from here on */
  share(bytes: Buffer): void {
    this.#buffer = bytes
    this.#isShared = true
    this.size = bytes.length
  }

  #resize(size: number): void {
    if (size === 0) {
      this.share(NOTHING)
      return
    }
    this.#reserve(size)
    this.#buffer.fill(0, Math.min(size, this.size), this.size)
    this.size = size
  }

  /** Makes the buffer one of its own, and long enough. */
  #reserve(size: number): void {
    const hasRoom = size <= this.#buffer.length
    if (hasRoom && !this.#isShared) return
    const grown = Buffer.alloc(hasRoom ? this.#buffer.length : Math.max(size, 2 * this.#buffer.length))
    this.view.copy(grown)
    this.#buffer = grown
    this.#isShared = false
  }
}

export interface Inode {
  readonly ino: number
  readonly kind: 'file' | 'dir' | 'link'
  mode: number
  timeNs: bigint
  /** An mtime that was given in seconds. The node does that only to a file that it never writes. */
  mtimeNs?: bigint | undefined
  /** Of a file: what programs see, what a power cut leaves at least, and what lies between. */
  readonly data: Bytes
  readonly durable: Bytes
  unsynced: DataChange[]
  /** A sync has failed: programs see bytes that are not on the disk and that no later sync puts there. */
  isForgotten: boolean
  /** Of a directory. */
  entries: Map<string, number>
  readonly durableEntries: Map<string, number>
  target: string
}

class Stats<N extends number | bigint> {
  readonly kind: Inode['kind']
  readonly dev: N
  readonly ino: N
  readonly mode: N
  readonly nlink: N
  readonly size: N
  readonly mtimeMs: N
  readonly ctimeMs: N
  readonly mtimeNs: bigint | undefined
  readonly ctimeNs: bigint | undefined

  constructor(
    kind: Inode['kind'],
    dev: N,
    ino: N,
    mode: N,
    nlink: N,
    size: N,
    mtimeMs: N,
    ctimeMs: N,
    mtimeNs?: bigint,
    ctimeNs?: bigint
  ) {
    this.kind = kind
    this.dev = dev
    this.ino = ino
    this.mode = mode
    this.nlink = nlink
    this.size = size
    this.mtimeMs = mtimeMs
    this.ctimeMs = ctimeMs
    this.mtimeNs = mtimeNs
    this.ctimeNs = ctimeNs
  }

  isFile(): boolean {
    return this.kind === 'file'
  }
  isDirectory(): boolean {
    return this.kind === 'dir'
  }
  isSymbolicLink(): boolean {
    return this.kind === 'link'
  }
}

const TYPES = { file: constants.S_IFREG, dir: constants.S_IFDIR, link: constants.S_IFLNK }
const ERRNOS: Record<string, number> = {
  ENOENT: 2,
  EIO: 5,
  EEXIST: 17,
  ENOTDIR: 20,
  EISDIR: 21,
  ENOSPC: 28,
  ENOTEMPTY: 39
}
/** Writes to one file that wait for a sync: the system puts older ones on the disk by itself. */
const UNSYNCED_MAX = 100
const PAGE_BYTES = 4096
/** Ticks of the clock of the file system, as on Linux. */
const TICK_MS = 4
const TICK_NS = BigInt(TICK_MS * 1_000_000)

/** The disk takes them in any order. */
function pagesOf({ at, bytes }: { at: number; bytes: Buffer }): DataChange[] {
  const pages: DataChange[] = []
  for (let from = 0; from < bytes.length;) {
    const to = from + PAGE_BYTES - ((at + from) % PAGE_BYTES)
    pages.push({ at: at + from, bytes: bytes.subarray(from, to) })
    from = to
  }
  return pages
}

export function fileError(code: string, call: string, path: string): NodeJS.ErrnoException {
  const words = code === 'ENOSPC' ? 'no space left on device' : code
  return Object.assign(new Error(`${code}: ${words}, ${call} '${path}'`), {
    code,
    errno: -(ERRNOS[code] ?? 1),
    syscall: call,
    path
  })
}

/**
 * The files of one machine. Programs see every change at once. A power cut leaves what was synced; of what was not, some
 * of the changes of names in their order, and of the bytes of each file some of the writes in their order, the last one
 * in part, of large ones any part: a name may be there before its bytes are, and bytes before the new length of their file.
 */
export class SimFiles {
  /** There is no room for anything that grows. */
  isFull = false
  /** Probability that a sync fails. */
  syncFailRate = 0
  /** Wall clock of the machine, ms. */
  readonly #now: () => number
  readonly #random: Random
  #inodes = new Map<number, Inode>()
  #nextIno = 1
  #names: NameChange[] = []
  readonly #root: Inode

  constructor(random: Random, now: () => number) {
    this.#random = random
    this.#now = now
    this.#root = this.#make('dir', 0o755)
  }

  /** The entry at `path`, links not followed; undefined when there is none. */
  find(path: string): Inode | undefined {
    let inode: Inode | undefined = this.#root
    for (const name of partsOf(path)) {
      const ino: number | undefined = inode.kind === 'dir' ? inode.entries.get(name) : undefined
      inode = ino === undefined ? undefined : this.#inodes.get(ino)
      if (inode === undefined) return undefined
    }
    return inode
  }

  get(path: string, call: string): Inode {
    const inode = this.find(path)
    if (inode === undefined) throw fileError('ENOENT', call, path)
    return inode
  }

  dir(path: string, call: string): Inode {
    const inode = this.get(path, call)
    if (inode.kind !== 'dir') throw fileError('ENOTDIR', call, path)
    return inode
  }

  /** Makes an entry. */
  add(path: string, kind: Inode['kind'], mode: number, target = ''): Inode {
    if (this.isFull) throw fileError('ENOSPC', 'open', path)
    const { parent, name } = this.#place(path)
    if (parent.entries.has(name)) throw fileError('EEXIST', 'open', path)
    const inode = this.#make(kind, mode)
    inode.target = target
    this.#change([{ dir: parent.ino, name, ino: inode.ino }])
    return inode
  }

  remove(path: string): void {
    const { parent, name } = this.#place(path)
    const inode = this.get(path, 'unlink')
    if (inode.kind === 'dir' && inode.entries.size > 0) throw fileError('ENOTEMPTY', 'rmdir', path)
    this.#change([{ dir: parent.ino, name, ino: null }])
  }

  rename(from: string, to: string): void {
    const source = this.#place(from)
    const inode = this.get(from, 'rename')
    const target = this.#place(to)
    const there = this.find(to)
    if (there !== undefined && (there.kind === 'dir') !== (inode.kind === 'dir')) {
      throw fileError(there.kind === 'dir' ? 'EISDIR' : 'ENOTDIR', 'rename', to)
    }
    if (there?.kind === 'dir' && there.entries.size > 0) throw fileError('ENOTEMPTY', 'rename', to)
    inode.timeNs = this.#time()
    this.#change([
      { dir: source.parent.ino, name: source.name, ino: null },
      { dir: target.parent.ino, name: target.name, ino: inode.ino }
    ])
  }

  write(inode: Inode, at: number, bytes: Uint8Array): number {
    return this.writeKept(inode, at, Buffer.from(bytes))
  }

  /** @param bytes not to be changed after */
  writeKept(inode: Inode, at: number, bytes: Buffer): number {
    if (this.isFull && at + bytes.length > inode.data.size) throw fileError('ENOSPC', 'write', `inode ${inode.ino}`)
    this.#changeData(inode, { at, bytes })
    return bytes.length
  }

  resize(inode: Inode, size: number): void {
    this.#changeData(inode, { size })
  }

  chmod(inode: Inode, mode: number): void {
    inode.mode = mode & 0o7777
    inode.timeNs = this.#time()
  }

  /** What is in a file, or is named in a directory, survives from here on; of names all that came before it too. */
  sync(inode: Inode, withNames: boolean): void {
    for (const change of inode.unsynced) inode.durable.apply(change)
    inode.unsynced = []
    if (!withNames) return
    const last = this.#names.findLastIndex((changes) =>
      changes.some(({ dir, ino }) => dir === inode.ino || ino === inode.ino)
    )
    for (const changes of this.#names.splice(0, last + 1)) this.#makeDurable(changes)
  }

  /**
   * What a program asks for. It may fail, is told so once, and what was not written counts as written from then on, as on Linux
   * (Rebello et al., Can Applications Recover from fsync Failures?, ATC 2020).
   */
  trySync(inode: Inode, withNames: boolean): void {
    if (inode.unsynced.length > 0 && this.#random.chance(this.syncFailRate)) {
      inode.unsynced = []
      inode.isForgotten = true
      throw fileError('EIO', 'fsync', `inode ${inode.ino}`)
    }
    this.sync(inode, withNames)
  }

  syncAll(): void {
    for (const inode of this.#inodes.values()) this.sync(inode, false)
    for (const changes of this.#names.splice(0)) this.#makeDurable(changes)
  }

  /** The bytes of a file that a power cut would leave at least; undefined when it might not be there at all. */
  durableBytes(path: string): Buffer | undefined {
    let inode: Inode | undefined = this.#root
    for (const name of partsOf(path)) {
      const ino: number | undefined = inode.durableEntries.get(name)
      inode = ino === undefined ? undefined : this.#inodes.get(ino)
      if (inode === undefined) return undefined
    }
    return inode.durable.view
  }

  cutPower(): void {
    const random = this.#random
    for (const changes of this.#names.slice(0, random.between(0, this.#names.length))) this.#makeDurable(changes)
    this.#names = []
    for (const inode of this.#inodes.values()) {
      inode.entries = new Map(inode.durableEntries)
      if (inode.unsynced.length === 0 && !inode.isForgotten) continue
      const kept = inode.unsynced.slice(0, random.between(0, inode.unsynced.length))
      const last = kept.at(-1)
      if (last !== undefined && 'at' in last && random.chance(0.7)) {
        kept.pop()
        if (random.chance(0.5))
          kept.push({ at: last.at, bytes: last.bytes.subarray(0, random.between(0, last.bytes.length)) })
        else kept.push(...pagesOf(last).filter(() => random.chance(0.7)))
      }
      const hasLengths = random.chance(0.5)
      for (const change of kept) if (hasLengths || 'at' in change) inode.durable.apply(change)
      inode.unsynced = []
      inode.isForgotten = false
      inode.data.share(Buffer.from(inode.durable.view))
    }
    this.#collect()
  }

  statOf(inode: Inode, bigint: boolean): object {
    const size = inode.kind === 'link' ? inode.target.length : inode.data.size
    const mode = TYPES[inode.kind] | inode.mode
    const { kind, ino, timeNs } = inode
    const ms = timeNs / 1_000_000n
    const mtimeNs = inode.mtimeNs ?? timeNs
    const mtimeMs = mtimeNs / 1_000_000n
    if (!bigint) return new Stats(kind, 1, ino, mode, 1, size, Number(mtimeMs), Number(ms))
    return new Stats(kind, 1n, BigInt(ino), BigInt(mode), 1n, BigInt(size), mtimeMs, ms, mtimeNs, timeNs)
  }

  #make(kind: Inode['kind'], mode: number): Inode {
    const inode: Inode = {
      ino: this.#nextIno++,
      kind,
      mode,
      timeNs: this.#time(),
      data: new Bytes(),
      durable: new Bytes(),
      unsynced: [],
      isForgotten: false,
      entries: new Map(),
      durableEntries: new Map(),
      target: ''
    }
    this.#inodes.set(inode.ino, inode)
    return inode
  }

  #place(path: string): { parent: Inode; name: string } {
    const name = partsOf(path).at(-1) as string
    return { parent: this.dir(path.slice(0, path.lastIndexOf(name)), 'open'), name }
  }

  #change(changes: NameChange): void {
    for (const { dir, name, ino } of changes) {
      const inode = this.#inodes.get(dir) as Inode
      if (ino === null) inode.entries.delete(name)
      else inode.entries.set(name, ino)
      inode.timeNs = this.#time()
    }
    this.#names.push(changes)
  }

  #changeData(inode: Inode, change: DataChange): void {
    inode.data.apply(change)
    inode.unsynced.push(change)
    if (inode.unsynced.length > UNSYNCED_MAX) inode.durable.apply(inode.unsynced.shift() as DataChange)
    inode.timeNs = this.#time()
  }

  #makeDurable(changes: NameChange): void {
    for (const { dir, name, ino } of changes) {
      const entries = this.#inodes.get(dir)?.durableEntries
      if (ino === null) entries?.delete(name)
      else entries?.set(name, ino)
    }
  }

  /** Drops what no name leads to any more. */
  #collect(): void {
    const found = new Map<number, Inode>()
    const left = [this.#root]
    for (let inode = left.pop(); inode !== undefined; inode = left.pop()) {
      found.set(inode.ino, inode)
      for (const ino of inode.entries.values()) left.push(this.#inodes.get(ino) as Inode)
    }
    this.#inodes = found
  }

  #time(): bigint {
    return BigInt(Math.floor(this.#now() / TICK_MS)) * TICK_NS
  }
}

const PATHS_KNOWN_MAX = 10_000
const knownParts = new Map<string, readonly string[]>()

function partsOf(path: string): readonly string[] {
  const known = knownParts.get(path)
  if (known !== undefined) return known
  const parts = path.split('/').filter((part) => part !== '' && part !== '.')
  if (knownParts.size >= PATHS_KNOWN_MAX) knownParts.clear()
  knownParts.set(path, parts)
  return parts
}
