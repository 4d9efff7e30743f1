/**
 * Reads (queries that change nothing) must see an agreed state while the contract already executes the next ledger in
 * the state directory. They therefore run on replicas: private copies that are updated incrementally, without blocking
 * commits, when a read needs a newer state.
 */

import fs from 'node:fs'
import path from 'node:path'
import type { Logger } from 'pino'
import { reserveOf } from '../../base/system/disk-reserve.ts'
import { measureDisk } from '../../base/system/disk-room.ts'
import { Pacer } from '../../base/util/pacer.ts'
import { removeTree } from '../../base/util/remove-tree.ts'
import { StateError, toStateError } from './disk/errors.ts'
import { NO_LIMITS } from './disk/limits.ts'
import { adoptTree } from './scan/adopt.ts'
import { Scanner, type ScanOptions } from './scan/scanner.ts'
import { NOTHING_TRACKED, type TrackedDir } from './scan/tracked.ts'
import { Watcher } from './scan/watcher.ts'
import type { Overlay } from './snapshot/overlay.ts'
import { BlockSource } from './snapshot/source.ts'
import { TreeWriter } from './snapshot/writer.ts'
import type { SharedState, StateStore } from './store.ts'
import { type Change, changedBlocks, changedBytes, planChanges } from './tree/changes.ts'
import { measureTree } from './tree/measure.ts'
import {
  blockCount,
  blockHash,
  type DirNode,
  EMPTY_DIR,
  type FileNode,
  findNode,
  hasBlock,
  rootOf,
  sameNode
} from './tree/tree.ts'
import { isUploadPath, UPLOADS_DIR } from './tree/uploads.ts'
import { UploadLinks } from './upload-links.ts'

/** The space that an entry takes beside its content. */
const ENTRY_BYTES = 4096
/** A replica's share of the user's inotify watches. It is small, because the state directory needs them more. */
const WATCH_SHARE = 1 / 16
/** After this many updates in a row that concurrent commits left incomplete, the next update blocks the store. */
const OVERTAKEN_MAX = 3
const LISTED = { bytesMin: 1024 * 1024, files: 64, blocks: 4096 }

/** The replicas that have files on the disk. */
const existing = new WeakMap<SharedState, Set<Replica>>()

export const replicasDir = (store: SharedState): string => path.join(store.metaDir, 'replicas')

/** A folder for a reader's own files, which is removed along with the replicas of an earlier process. */
export const roomOfReader = (store: SharedState, name: string) => ({
  dir: path.join(replicasDir(store), `reader-${name}`),
  showsMappedWrites: store.showsMappedWrites,
  stateBytes: (): number => costOfCopy(store),
  remove: (entry: string | Buffer): Promise<void> => removeTree(entry, store.metaDir)
})

/** Lists the changed blocks of large files. A file with very many is left out, and so is all beyond the first files. */
export async function listChangedBlocks(before: DirNode, after: DirNode): Promise<[string, number[]][]> {
  const files = (await planChanges(before, after)).flatMap((change) =>
    change.kind === 'file' && change.base !== undefined && change.node.size >= LISTED.bytesMin ? change : []
  )
  return files
    .slice(0, LISTED.files)
    .map(({ path, node, base }): [string, number[]] => [path, [...changedBlocks(node, base)]])
    .filter(([, blocks]) => blocks.length <= LISTED.blocks)
}

/** Removes the replicas that an earlier process has left. */
export function removeReplicas(store: StateStore): Promise<void> {
  return removeTree(replicasDir(store), store.metaDir)
}

/** The disk space that replicas may still take. A negative number means that replicas should be removed. */
export function roomForReplicas(store: SharedState): number {
  const { freeBytes, totalBytes } = measureDisk(store.metaDir)
  return freeBytes - reserveOf(totalBytes)
}

/**
 * The free space that writing `bytes` into a replica requires. The reserve must remain, and at least as much as is
 * written, because a commit copies rewritten files whole. The state is on the disk twice, so half of a disk is enough.
 */
const freeBytesToWrite = (bytes: number, totalBytes: number): number => bytes + Math.max(bytes, reserveOf(totalBytes))

export interface ReplicaSpace {
  count: number
  /** Roughly what all replicas take. A restart frees it. */
  takenBytes: number
  /** The free space without which the first replica cannot be made. */
  freeBytesForFirst: number
}

export function measureReplicas(store: SharedState, isWritable: boolean): ReplicaSpace {
  const uploads = isWritable ? undefined : store.committedTree.children.get(UPLOADS_DIR)
  const linked = measureTree(uploads?.kind === 'dir' ? uploads : EMPTY_DIR)
  const bytes = costOfCopy(store) - linked.bytes - ENTRY_BYTES * linked.files
  const count = existing.get(store)?.size ?? 0
  const { totalBytes } = measureDisk(store.metaDir)
  return { count, takenBytes: count * bytes, freeBytesForFirst: freeBytesToWrite(bytes, totalBytes) }
}

/** The disk space of a full copy of the state, in bytes. */
export function costOfCopy({ committedSize }: SharedState): number {
  return committedSize.bytes + ENTRY_BYTES * committedSize.entries
}

/**
 * A disposable copy of the state, on which programs can run while the store moves on. It is never synced, and shares
 * only uploads with the store. Calls run one at a time, and while no program uses the copy.
 */
export class Replica {
  readonly stateDir: string
  readonly #dir: string
  readonly #store: StateStore
  /** Only a replica that programs can write to is watched and scanned. */
  readonly #watcher: Watcher | undefined
  /** A replica that programs can write to has no links, because a write would damage the snapshot. */
  readonly #uploads: UploadLinks | undefined
  #tracked: TrackedDir = NOTHING_TRACKED
  /** What the files hold, apart from the missing blocks. */
  #tree: DirNode = EMPTY_DIR
  /** The blocks that a commit replaced before they were copied, by path. */
  #missing = new Map<string, number[]>()
  #overtaken = 0

  constructor(store: StateStore, options: { name: string; isWritable: boolean; log: Logger }) {
    this.#store = store
    this.#dir = path.join(replicasDir(store), options.name)
    this.stateDir = path.join(this.#dir, 'state')
    this.#watcher = options.isWritable ? new Watcher(this.stateDir, options.log, WATCH_SHARE) : undefined
    const dirs = { stateDir: this.stateDir, scratchDir: this.#dir }
    this.#uploads = options.isWritable ? undefined : new UploadLinks(store, dirs)
  }

  /** True if the replica shares files with a snapshot that was found damaged. It must then be removed. */
  get mayBeDamaged(): boolean {
    return this.#uploads?.mayBeDamaged ?? false
  }

  /**
   * Writes what differs from `tree`: the changed bytes while the store remembers them, and otherwise whole blocks, which
   * are verified. After an error the replica must be removed.
   *
   * @param tree the store's committed or last scanned tree
   * @returns false if the store no longer had every block. An update to a newer tree completes the replica.
   */
  async update(tree: DirNode, signal: AbortSignal): Promise<boolean> {
    const source = new StoreBlocks(this.#store, tree)
    try {
      const { recentGroups } = this.#store
      const recent = this.#missing.size === 0 ? recentGroups.between(rootOf(this.#tree), rootOf(tree)) : undefined
      if (recent !== undefined) await this.#patch(tree, recent, signal)
      else if (this.#overtaken < OVERTAKEN_MAX) {
        await this.#store.writeBack()
        await this.#write(tree, source, signal)
      } else {
        await this.#store.holdStill(() => this.#write(tree, source, signal))
        // No commit was under way, so the snapshot is damaged. The next commit repairs it.
        if (source.firstMismatch !== undefined) this.#store.reader.suspect(source.firstMismatch)
      }
      if (this.#missing.size === 0) await this.#uploads?.replaceCopies(tree, signal)
    } catch (error) {
      throw toStateError(error, 'copying the state for reads')
    } finally {
      source.close()
    }
    this.#overtaken = this.#missing.size === 0 ? 0 : this.#overtaken + 1
    return this.#missing.size === 0
  }

  /** Checks whether a program has changed the replica. If it has, the next update undoes the changes. */
  async isUnchanged(): Promise<boolean> {
    if (this.#watcher === undefined) return true
    const wanted = this.#tree
    try {
      // These limits end the scan before it reads a huge file that the program has left.
      const { entries, bytes } = this.#tracked
      await this.#scan({ unsupported: 'throw', limits: { entries, bytes } })
      return sameNode(this.#tree, wanted)
    } catch {
      this.#watcher.reset()
      await this.#scan({ unsupported: 'remove', limits: NO_LIMITS, wanted })
      return false
    }
  }

  async remove(): Promise<void> {
    existing.get(this.#store)?.delete(this)
    await this.#watcher?.close()
    await removeTree(this.#dir, replicasDir(this.#store))
  }

  async #scan(options: Pick<ScanOptions, 'unsupported' | 'limits' | 'wanted'>): Promise<void> {
    this.#tracked = await new Scanner({
      dir: this.stateDir,
      scratchDir: this.#dir,
      last: this.#tracked,
      watch: this.#watcher?.beginScan(this.#tracked.entries),
      hasTrueTimes: this.#store.hasTrueTimes,
      normalise: 'all',
      ...options
    }).run()
    this.#tree = this.#tracked.node
  }

  async #patch(tree: DirNode, recent: Overlay, signal: AbortSignal): Promise<void> {
    const changes = await this.#plan(tree, recent.weight)
    const writer = new TreeWriter({ dir: this.stateDir, scratchDir: this.#dir })
    try {
      for (const change of changes) {
        signal.throwIfAborted()
        if (change.kind === 'file' && (await this.#link(tree, change.path, change.node))) continue
        for (const operation of recent.operations([change])) await writer.apply(operation)
      }
    } finally {
      writer.close()
    }
    await this.#adopt(tree)
  }

  async #write(tree: DirNode, source: StoreBlocks, signal: AbortSignal): Promise<void> {
    const changes = await this.#plan(tree)
    const owed = this.#missing
    this.#missing = new Map()
    const writer = new TreeWriter({ dir: this.stateDir, scratchDir: this.#dir })
    const writeFile = async (file: string, node: FileNode, base: FileNode | undefined): Promise<void> => {
      if (await this.#link(tree, file, node)) return void owed.delete(file)
      const { executable, size } = node
      await writer.apply({ kind: 'file', path: file, executable, size, base: base === undefined ? 'fresh' : 'patch' })
      const earlier = owed.get(file)?.filter((index) => index < blockCount(size)) ?? []
      const missing: number[] = []
      owed.delete(file)
      for (const index of new Set([...changedBlocks(node, base), ...earlier])) {
        signal.throwIfAborted()
        const data = await source.read(file, node, index)
        if (data === undefined) missing.push(index)
        else await writer.apply({ kind: 'block', index, data })
      }
      if (missing.length > 0) this.#missing.set(file, missing)
    }
    try {
      for (const change of changes) {
        signal.throwIfAborted()
        await (change.kind === 'file' ? writeFile(change.path, change.node, change.base) : writer.apply(change))
      }
      for (const file of owed.keys()) {
        const node = findNode(tree, file)
        if (node?.kind === 'file') await writeFile(file, node, node)
      }
    } finally {
      writer.close()
    }
    await this.#adopt(tree)
  }

  /** Returns false if the file has to be written. */
  async #link(tree: DirNode, file: string, node: FileNode): Promise<boolean> {
    if (await this.#uploads?.link(tree, file, node)) return true
    // The plan may have counted on a link.
    if (isUploadPath(file)) this.#requireRoom(node.size)
    return false
  }

  #requireRoom(bytes: number): void {
    const { freeBytes, totalBytes } = measureDisk(this.#store.metaDir)
    if (freeBytes >= freeBytesToWrite(bytes, totalBytes)) return
    throw new StateError('disk-full', `the disk has too little room to copy ${bytes} bytes of the state for reads`)
  }

  async #adopt(tree: DirNode): Promise<void> {
    this.#tree = tree
    // No program has run during the writes, so the next scan rereads only the most recent files.
    if (this.#watcher !== undefined) this.#tracked = await adoptTree(this.stateDir, tree, this.#tracked, Date.now())
  }

  /** @param contentBytes what will be written into files, if that is less than their changed blocks */
  async #plan(tree: DirNode, contentBytes?: number): Promise<Change[]> {
    const changes = await planChanges(this.#tree, tree)
    const pacer = new Pacer()
    let bytes = contentBytes ?? 0
    for (const change of changes) {
      if (pacer.due()) await pacer.pause()
      if (change.kind === 'file' && this.#uploads?.canLink(tree, change.path, change.node)) continue
      const content = change.kind === 'file' && contentBytes === undefined ? changedBytes(change.node, change.base) : 0
      bytes += Math.max(1, Math.ceil(content / ENTRY_BYTES)) * ENTRY_BYTES
    }
    this.#requireRoom(bytes)
    if (this.#tree === EMPTY_DIR) fs.mkdirSync(this.stateDir, { recursive: true })
    existing.getOrInsertComputed(this.#store, () => new Set()).add(this)
    return changes
  }
}

/** Reads the blocks of one tree from wherever the store has them at the moment. */
class StoreBlocks {
  /** A file of the snapshot that lacked one of its blocks, through a commit under way or through damage. */
  firstMismatch: string | undefined
  readonly #store: StateStore
  readonly #tree: DirNode
  readonly #committed: BlockSource
  readonly #scanned: BlockSource

  constructor(store: StateStore, tree: DirNode) {
    this.#store = store
    this.#tree = tree
    this.#committed = new BlockSource(store.snapshotDir)
    this.#scanned = new BlockSource(store.stateDir)
  }

  async read(file: string, node: FileNode, index: number): Promise<Uint8Array | undefined> {
    const { writtenTree, scannedTree } = this.#store
    const committed = findNode(writtenTree, file)
    if (committed?.kind === 'file' && hasBlock(committed, index, blockHash(node, index))) {
      const block = await this.#committed.read(file, node, index)
      if (block === undefined) this.firstMismatch ??= file
      return block
    }
    // No contract runs in the state directory between a scan and its commit.
    return sameNode(scannedTree, this.#tree) ? await this.#scanned.read(file, node, index) : undefined
  }

  close(): void {
    this.#committed.close()
    this.#scanned.close()
  }
}
