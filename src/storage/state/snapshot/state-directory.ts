/**
 * The store's handle on the directory in which the contract works. It scans the directory for its Merkle root, keeps
 * the scan cache between ledgers, and restores the directory from the snapshot for a rollback or after a crash.
 *
 * A node's own directory is guarded: only the contract may change it. Two invariants keep a change from outside out of
 * the agreed state, without losing what a person has put there:
 * - The contract and the store write only under the lease, and a scan or a restore ends it. Whatever differs from that
 *   scan later is from outside, and is evicted before anything else looks at the directory.
 * - A start has no earlier scan. If an entry has changed since the last lease, and the directory holds neither the
 *   committed nor the preserved state, all that differs from the last of them whose tree is known is evicted.
 */

import fs from 'node:fs'
import type { Logger } from 'pino'
import type { Hash } from '../../../base/model/index.ts'
import type { WrittenFile } from '../../../base/system/file-writes.ts'
import { LOG_EVENT } from '../../../base/util/log-events.ts'
import { SetAside } from '../../../base/util/set-aside.ts'
import { findClockRewind, type Moment, readClocks } from '../disk/clocks.ts'
import { isInterference, isUnreadable, StateError } from '../disk/errors.ts'
import { NO_LIMITS, type StateLimits } from '../disk/limits.ts'
import { hasEntryAfter, type WriteLease } from '../disk/write-lease.ts'
import { adoptTree } from '../scan/adopt.ts'
import type { IndexCache } from '../scan/index-cache.ts'
import type { ScanIndex } from '../scan/index-file.ts'
import { noteRestored, OwnWrites } from '../scan/own-writes.ts'
import { PageHashes } from '../scan/page-hashes.ts'
import { Scanner, type ScanOptions, type ScanStats } from '../scan/scanner.ts'
import {
  distrust,
  findTracked,
  hasSameStat,
  isTrackedDir,
  isTrusted,
  type TrackedDir,
  visitWritten
} from '../scan/tracked.ts'
import type { Watcher } from '../scan/watcher.ts'
import { planChanges } from '../tree/changes.ts'
import { type DirNode, rootOf, sameNode } from '../tree/tree.ts'
import type { Scanned } from './next-state.ts'
import type { OutsideChanges } from './outside-changes.ts'
import { cutGrownFiles, restoreChanges, restorePreserved } from './restore.ts'
import type { Snapshot } from './snapshot.ts'
import { BlockSource } from './source.ts'
import { duplicatesDir } from './staging.ts'
import { UnreadableFiles } from './unreadable-files.ts'

export interface ScanResult extends ScanStats {
  root: Hash
  /** False when the state is the last committed one. */
  changed: boolean
  durationMs: number
}

export interface StateDirectoryOptions {
  dir: string
  metaDir: string
  snapshot: Snapshot
  indexCache: IndexCache
  /** The scan cache of the directory from the saved index, if there is one. */
  known: TrackedDir | undefined
  watcher: Watcher | undefined
  /** Missing for a scratch directory, whose user writes to it between calls. */
  guard: { lease: WriteLease; changes: OutsideChanges } | undefined
  hasTrueTimes: boolean
  limits: StateLimits
  log: Logger
}

/** Calls must not overlap, which `StateStore` ensures. */
export class StateDirectory {
  /**
   * The files that are newer than the last write of the node or its contract, as of the last scan without an intact
   * snapshot. No tree tells then what the directory must hold, so only a person can judge them.
   */
  newerFiles: readonly string[] = []
  readonly #options: StateDirectoryOptions
  readonly #dir: string
  readonly #snapshot: Snapshot
  readonly #source: BlockSource
  readonly #watcher: Watcher | undefined
  readonly #pageHashes = new PageHashes()
  /** The files of which scans have read only the written blocks. */
  readonly #partlyRead = new Set<string>()
  /** The state directory as last scanned. `#scannedRoot` is set only if that scan was complete. */
  #tracked: TrackedDir | undefined
  #scannedRoot: Hash | undefined
  /** When the last scan began. */
  #scannedAt: Moment | undefined
  /** Bounds what the last scan found changed: the bytes that it read, and those that the node had written. */
  #changedBytesMax = 0
  /** What the last scan knew of the node's own writes. */
  #writes: OwnWrites | undefined
  /** Whether the directory may hold changes from outside that the last scan has taken in. Undefined until the first. */
  #wasTouched: boolean | undefined
  /** The result that waited for its commit at the last stop. The journal has only its root and its changes. */
  #preservedTree: DirNode | undefined
  #hasReplacedFiles = false

  constructor(options: StateDirectoryOptions) {
    this.#options = options
    this.#dir = options.dir
    this.#snapshot = options.snapshot
    this.#source = new BlockSource(options.dir)
    this.#watcher = options.watcher
    this.#tracked = options.known
    const tree = options.known?.node
    if (tree !== undefined && rootOf(tree) === options.snapshot.preservedRoot) this.#preservedTree = tree
  }

  /** The tree of the last scan, if that was complete. */
  get scannedTree(): DirNode | undefined {
    return this.#scannedRoot === undefined ? undefined : this.#tracked?.node
  }

  get scannedRoot(): Hash | undefined {
    return this.#scannedRoot
  }

  get changedBytesMax(): number {
    return this.#changedBytesMax
  }

  get index(): ScanIndex {
    return { state: this.#tracked, snapshot: this.#snapshot.isIntact ? this.#snapshot.written : undefined }
  }

  /** Makes the next scan read every file. */
  forget(): void {
    this.#tracked = undefined
    this.#watcher?.reset()
  }

  watchAhead(files: readonly string[]): void {
    if (this.#tracked !== undefined && this.#scannedRoot !== undefined) this.#watcher?.watchAhead(this.#tracked, files)
  }

  /** Call this before the contract runs. What changes until the next scan or restore is its work. */
  expectWrites(): void {
    this.#wasTouched = false
    this.#preservedTree = undefined
    this.#options.guard?.lease.begin()
  }

  /** Returns true once after a file was deleted, edited or replaced from outside. A process may hold the old one open. */
  takeReplaced(): boolean {
    const hasReplacedFiles = this.#hasReplacedFiles
    this.#hasReplacedFiles = false
    return hasReplacedFiles
  }

  /** Evicts what has changed since the last scan. */
  async evictForeignEntries(): Promise<void> {
    const expected = this.#restingTree
    if (expected !== undefined) await this.#evict(expected)
  }

  /** Makes the next restore evict all that differs from the committed state, because no scan explains it. */
  suspect(): void {
    this.#wasTouched = true
  }

  async scan(written: readonly WrittenFile[] = []): Promise<ScanResult> {
    const startMs = performance.now()
    const writes =
      written.length > 0 ? await OwnWrites.of(written, this.#snapshot.scratchDir, this.#pageHashes) : undefined
    for (const { name } of written) this.#partlyRead.add(name)
    const [{ node }, { stats }] = await this.#track({ unsupported: 'throw', limits: this.#options.limits, writes })
    this.#options.guard?.lease.end()
    this.#pageHashes.trim(node)
    const root = rootOf(node)
    this.#scannedRoot = root
    if (root === this.#snapshot.root || root === this.#snapshot.preservedRoot) this.#wasTouched = false
    this.#changedBytesMax = stats.hashedBytes
    for (const { parts } of written) for (const { bytes } of parts) this.#changedBytesMax += bytes.length
    await this.#options.indexCache.saveIfStale(this.index, stats)
    return { ...stats, root, changed: root !== this.#snapshot.root, durationMs: performance.now() - startMs }
  }

  /**
   * Returns undefined if the directory holds no valid state.
   *
   * @param isSpare another copy exists, so content that overfills the disk may be given up
   */
  async tryScan(isSpare: boolean): Promise<Hash | undefined> {
    await this.evictForeignEntries()
    try {
      const root = await this.#scanAll()
      this.newerFiles = this.#snapshot.isIntact ? [] : await this.#listNewerFiles()
      return root
    } catch (error) {
      if (!(error instanceof StateError) || (error.code === 'io' && !isUnreadable(error))) throw error
      if (error.code === 'disk-full' && !isSpare) throw error
      this.#options.log.warn(
        { reason: error.message },
        'the state directory holds something that a state may not contain'
      )
      return undefined
    }
  }

  /** Goes by mtimes, because a copy of the node's directory has new ctimes throughout. */
  async #listNewerFiles(): Promise<string[]> {
    const untilNs = this.#options.guard?.lease.untilNs ?? 0n
    const files: string[] = []
    if (untilNs === 0n || this.#tracked === undefined) return files
    await visitWritten(undefined, this.#tracked, 'state', (file, each) => {
      if (!isTrackedDir(each) && each.mtimeNs > untilNs) files.push(file)
    })
    return files
  }

  /** Rescans the directory after `tree` was written, and throws if the file system has altered it. */
  async checkKept(tree: DirNode): Promise<void> {
    if ((await this.#scanAll()) === rootOf(tree)) return
    const [change] = await planChanges(this.#tracked?.node ?? tree, tree)
    // The snapshot is on the same file system, so its files are probably wrong too.
    await this.#snapshot.check()
    const path = JSON.stringify(change?.path ?? '')
    throw new StateError('not-kept', `${path} is not what was copied, as soon as it is read again`)
  }

  /** Like `tryScan`, but first puts the wanted state back if it is the preserved or the committed one. */
  async findOrRestore(wanted: Hash | undefined): Promise<Hash | undefined> {
    const isPreserved = wanted !== undefined && wanted === this.#snapshot.preservedRoot
    // A result that changed nothing has no group, but a power cut can still damage its files.
    const isKept = isPreserved || (wanted === this.#snapshot.root && this.#snapshot.isIntact)
    const found = await this.tryScan(isKept)
    if (found === wanted || !isKept) return found
    this.#options.log.warn(
      { event: LOG_EVENT.stateRestored, found: found ?? 'no state', agreed: wanted },
      'the state is not the agreed one: restoring it'
    )
    await this.restore()
    if (isPreserved) {
      this.expectWrites()
      await restorePreserved(this.#snapshot, this.#dir)
    }
    return await this.tryScan(false)
  }

  scanned(root: Hash | undefined): Scanned {
    if (this.#tracked === undefined || root === undefined || this.#scannedRoot !== root) {
      const found = this.#scannedRoot ?? 'nothing'
      throw new StateError('not-scanned', `commit of ${root}, but the last scan found ${found}`)
    }
    // The caller is about to make it the preserved or the committed state.
    this.#wasTouched = false
    return { tracked: this.#tracked, dir: this.#dir, source: this.#source, known: this.#writes?.mostlyUnchanged }
  }

  /** Removes what has been added to the committed state. This needs nothing from the snapshot's files. */
  async freeRoom(): Promise<void> {
    const { tree } = this.#snapshot
    await this.evictForeignEntries()
    await this.#snapshot.discard()
    this.expectWrites()
    // Unreadable files are left to the restore, which sets them aside.
    const [found] = await this.#track({ unsupported: 'remove', wanted: tree, limits: NO_LIMITS })
    await cutGrownFiles(this.#snapshot, this.#dir, await planChanges(found.node, tree))
  }

  /**
   * Makes the state directory equal to the snapshot.
   *
   * @param files prepared and verified files, by the missing path that each is for
   */
  async restore(files: ReadonlyMap<string, string> = new Map()): Promise<void> {
    try {
      await this.#restore(files)
    } catch (error) {
      // Whoever has interfered may add more before the next try.
      if (isInterference(error)) this.suspect()
      throw error
    }
  }

  async #restore(files: ReadonlyMap<string, string>): Promise<void> {
    const { tree } = this.#snapshot
    const unreadable = new UnreadableFiles(this.#dir, new SetAside(this.#options.metaDir, this.#options.log))
    const onUnreadable = unreadable.beginScan()
    const isUnexplained = this.#options.guard !== undefined && this.#wasTouched !== false
    const expected = isUnexplained ? (this.#preservedTree ?? tree) : this.#restingTree
    const [found] =
      expected === undefined
        ? await this.#track({ unsupported: 'remove', wanted: tree, limits: NO_LIMITS, onUnreadable })
        : [await this.#evict(expected)]
    this.#scannedRoot = undefined
    this.expectWrites()
    const nowMs = Date.now()
    const changes = await planChanges(found.node, tree)
    if (!unreadable.isEmpty) for (const change of changes) await unreadable.setAside(change.path)
    const prepared = { dir: duplicatesDir(this.#options.metaDir), files }
    const patched = await restoreChanges(this.#snapshot, this.#dir, changes, prepared)
    const tracked = await adoptTree(this.#dir, tree, found, nowMs)
    // As with a program's pages, the stat data must show that nobody else has written before or after the node.
    const known = patched.flatMap(({ name, before, after }) => {
      const [last, now] = [findTracked(found, name), findTracked(tracked, name)]
      return last && now && isTrusted(last) && hasSameStat(last, before) && hasSameStat(now, after) ? now : []
    })
    if (known.length > 0) await noteRestored(known, this.#snapshot.scratchDir)
    this.#tracked = tracked
    this.#scannedRoot = rootOf(tree)
    this.#options.guard?.lease.end()
  }

  /** What a guarded directory must still hold. Undefined if that is not known, as during an execution. */
  get #restingTree(): DirNode | undefined {
    return this.#options.guard?.lease.isHeld === false ? this.scannedTree : undefined
  }

  /** Moves every entry that differs from `expected` out of the directory, and returns what is left. */
  async #evict(expected: DirNode): Promise<TrackedDir> {
    // Watches tell only what differs from the last scan.
    if (!sameNode(expected, this.#tracked?.node)) this.#watcher?.reset()
    try {
      const [found, scanner] = await this.#track({ unsupported: 'list', wanted: expected, limits: NO_LIMITS })
      const { foreign } = scanner
      const lacking = await planChanges(found.node, expected)
      this.#hasReplacedFiles ||= scanner.hasReplacedFiles || lacking.length > 0
      const isChanged = foreign.length > 0 || lacking.length > 0
      if (isChanged && (await this.#options.guard?.changes.evict(foreign, lacking))) {
        this.forget()
        this.#hasReplacedFiles = true
        return await this.#evict(expected)
      }
      // Something else had taken the directory's place.
      if (foreign[0]?.rel === '') await fs.promises.mkdir(this.#dir)
      this.#scannedRoot = rootOf(found.node)
      return found
    } catch (error) {
      // Foreign entries may be left, so no execution may follow without a restore.
      this.#wasTouched = this.#hasReplacedFiles = true
      throw error
    }
  }

  /** Brings `#tracked` up to date with the state directory. */
  async #track(
    options: Pick<ScanOptions, 'unsupported' | 'limits' | 'wanted' | 'onUnreadable' | 'writes'>
  ): Promise<[TrackedDir, Scanner]> {
    this.#scannedRoot = undefined
    this.#writes = options.writes
    const rewoundToMs = findClockRewind(this.#scannedAt)
    const scannedAt = readClocks()
    if (rewoundToMs !== undefined) this.#watcher?.reset()
    const scanner = new Scanner({
      rewoundToMs,
      dir: this.#dir,
      scratchDir: this.#snapshot.scratchDir,
      last: this.#tracked,
      watch: this.#watcher?.beginScan(this.#tracked?.entries ?? 0, options.unsupported !== 'list'),
      hasTrueTimes: this.#options.hasTrueTimes,
      normalise: 'all',
      ...options
    })
    const endedNs = this.#options.guard?.lease.endedNs ?? 0n
    this.#tracked = await scanner.run().catch((error: unknown) => {
      // The entries that the scan has not reached may be newer.
      this.#wasTouched ??= scanner.newestCtimeNs > endedNs || hasEntryAfter(this.#dir, endedNs)
      throw error
    })
    this.#wasTouched ??= scanner.newestCtimeNs > endedNs
    this.#scannedAt = scannedAt
    return [this.#tracked, scanner]
  }

  /** Checks every entry, whatever the kernel has reported or the node has written. */
  async #scanAll(): Promise<Hash> {
    this.#watcher?.reset()
    for (const name of this.#partlyRead) this.#tracked &&= await distrust(this.#tracked, [name])
    this.#partlyRead.clear()
    return (await this.scan()).root
  }
}
