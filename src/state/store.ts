import path from 'node:path'
import type { Logger } from 'pino'
import { SetAside } from '../base/set-aside.js'
import type { Hash } from '../model/index.js'
import type { WrittenFile } from '../system/file-writes.js'
import { findClockRewind, type Moment, readClocks } from './disk/clocks.js'
import { isUnreadable, StateError, toStateError } from './disk/errors.js'
import { describeLacks, FILE_SYSTEM_ADVICE, findLacks } from './disk/file-system.js'
import { removeTree } from './disk/files.js'
import { DEFAULT_LIMITS, NO_LIMITS, type StateLimits } from './disk/limits.js'
import { prepareDirs } from './disk/places.js'
import { adoptTree } from './scan/adopt.js'
import { hasTrueTimes, UNTRUE_TIMES } from './scan/file-times.js'
import { IndexCache } from './scan/index-cache.js'
import type { ScanIndex } from './scan/index-file.js'
import { OwnWrites } from './scan/own-writes.js'
import { Scanner, type ScanOptions, type ScanStats } from './scan/scanner.js'
import { distrust, type TrackedDir } from './scan/tracked.js'
import { Watcher } from './scan/watcher.js'
import { SnapshotReader } from './serve/reader.js'
import { findLackOfRoom, hasAmpleRoom } from './snapshot/disk-space.js'
import type { InstallPlan, Scanned } from './snapshot/next-state.js'
import type { RecentGroups } from './snapshot/recent-groups.js'
import { cutGrownFiles, restoreChanges, restorePreserved } from './snapshot/restore.js'
import { Snapshot } from './snapshot/snapshot.js'
import { BlockSource } from './snapshot/source.js'
import { duplicatesDir } from './snapshot/staging.js'
import { UnreadableFiles } from './snapshot/unreadable-files.js'
import { WriteBackTimer } from './snapshot/write-back-timer.js'
import type { ScanResult, StateStoreOptions } from './store-options.js'
import { planChanges } from './tree/changes.js'
import { type DirNode, rootOf } from './tree/tree.js'

export type { ScanResult, StateStoreOptions }

/**
 * The contract's state on this node: hashing, commit, rollback and crash recovery. Calls run one at a time. No program
 * may write to the state directory during a call, and `scan` and `commit` detect such writes.
 */
export class StateStore {
  readonly stateDir: string
  /** Tells the operator which features of a state the file system lacks, or null if it lacks none. */
  readonly shortcomings: string | null
  /** False if every scan has to read every file. */
  readonly hasTrueTimes: boolean
  readonly reader: SnapshotReader
  readonly metaDir: string
  /** Holds the committed state after `writeBack`, and `writtenTree` in between. */
  readonly snapshotDir: string
  readonly recentGroups: Pick<RecentGroups, 'between'>
  readonly #log: Logger
  readonly #limits: StateLimits
  readonly #snapshot: Snapshot
  readonly #source: BlockSource
  readonly #timer: WriteBackTimer
  readonly #indexCache: IndexCache
  readonly #watcher: Watcher | undefined
  /** The files of which scans have read only the written blocks. */
  readonly #partlyRead = new Set<string>()
  /** The state directory as last scanned. `#scannedRoot` is set only if that scan was complete. */
  #tracked: TrackedDir | undefined
  #scannedRoot: Hash | undefined
  /** When the last scan began. */
  #scannedAt: Moment | undefined
  /** What the last scan read, which bounds what has changed. */
  #readBytes = 0
  /** What the last scan knew of the node's own writes. */
  #writes: OwnWrites | undefined
  #queue: Promise<unknown> = Promise.resolve()
  #closed = false

  private constructor(
    options: StateStoreOptions,
    snapshot: Snapshot,
    indexCache: IndexCache,
    lacks: readonly string[]
  ) {
    this.stateDir = path.resolve(options.stateDir)
    this.metaDir = path.resolve(options.metaDir)
    this.shortcomings = describeLacks(this.stateDir, lacks)
    this.#log = options.log
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits }
    this.#snapshot = snapshot
    this.#indexCache = indexCache
    // Events cannot be matched to entries on a file system that alters names.
    this.#watcher = lacks.length === 0 ? new Watcher(this.stateDir, options.log) : undefined
    this.hasTrueTimes = hasTrueTimes(snapshot.scratchDir)
    this.reader = new SnapshotReader(snapshot, this.metaDir, () => this.writeBack())
    this.#source = new BlockSource(this.stateDir)
    this.snapshotDir = snapshot.dir
    this.recentGroups = snapshot.recent
    this.#timer = new WriteBackTimer(async () => this.#closed || (await this.writeBack()), options.log)
  }

  /** Opens the state and finishes an interrupted commit. Call `recover` next. */
  static async open(options: StateStoreOptions): Promise<StateStore> {
    try {
      const stateDir = path.resolve(options.stateDir)
      const metaDir = path.resolve(options.metaDir)
      prepareDirs(stateDir, metaDir)
      await removeTree(duplicatesDir(metaDir), metaDir)
      const indexCache = new IndexCache(metaDir, options.log)
      const index = await indexCache.load()
      const snapshot = await Snapshot.open({ metaDir, log: options.log, known: index.snapshot })
      const store = new StateStore(options, snapshot, indexCache, await findLacks(snapshot.scratchDir))
      if (store.shortcomings !== null) options.log.warn(`${store.shortcomings}; ${FILE_SYSTEM_ADVICE}`)
      if (!store.hasTrueTimes) options.log.info(UNTRUE_TIMES)
      store.#tracked = index.state
      return store
    } catch (error) {
      throw toStateError(error, 'opening the state')
    }
  }

  /** The root that `rollback` restores and the reader serves: the last committed one. */
  get committedRoot(): Hash {
    return this.#snapshot.root
  }

  get committedTree(): DirNode {
    return this.#snapshot.tree
  }

  get committedSize(): { entries: number; bytes: number } {
    return this.#snapshot.committed
  }

  get writtenTree(): DirNode {
    return this.#snapshot.written.node
  }

  /** The root of a preserved result that is not committed, if any. It may be left from before a crash. */
  get preservedRoot(): Hash | undefined {
    return this.#snapshot.preservedRoot
  }

  /** The snapshot's files have not changed between two looks that give the same number. Null while they are no state. */
  get snapshotRevision(): number | null {
    return this.#snapshot.revision
  }

  /** False if the snapshot was damaged from outside. `recover` or a copy from peers repairs it. */
  get isIntact(): boolean {
    return this.#snapshot.isIntact
  }

  /** The tree of the last scan, if any. */
  get scannedTree(): DirNode | undefined {
    return this.#scannedRoot === undefined ? undefined : this.#tracked?.node
  }

  /**
   * Computes the root of the state directory, and reads only files that changed since the last scan. Permissions and
   * hard links are normalised as protocols/state.md describes. Throws StateError 'unsupported-entry', 'limit' or
   * 'changing'.
   *
   * @param written what the node has written for the last execution. Of these files, only those parts are read.
   */
  scan(written: readonly WrittenFile[] = []): Promise<ScanResult> {
    return this.#run('scanning the state', () => this.#scan(written))
  }

  /** Why there is no room to commit what the last scan found, or null. */
  findLackOfRoom(): Promise<string | null> {
    return this.#run('looking for room for the state', async () => {
      if (this.#tracked === undefined || this.#scannedRoot === this.committedRoot) return null
      if (hasAmpleRoom(this.stateDir, this.#readBytes + this.#snapshot.lagBytes)) return null
      if (!(await this.#tryWriteBack())) return 'lack of disk space: the execution has filled the disk'
      return await findLackOfRoom(this.#snapshot.tree, this.#tracked.node, this.stateDir)
    })
  }

  /** Makes the scanned state durable, whether it is agreed or not. Throws StateError 'changing' if it has changed since. */
  preserve(): Promise<void> {
    return this.#run('writing the state to the disk', async () => {
      await this.#snapshot.preserve(this.#scanned(this.#scannedRoot))
      this.#timer.synced(this.#snapshot.lagBytes)
    })
  }

  /**
   * Makes the scanned root, which is now agreed, the committed one. After a power cut it is `committedRoot` or, if it was
   * preserved, may be `preservedRoot` again.
   */
  commit(root: Hash): Promise<void> {
    return this.#run('committing the state', async () => {
      await this.#snapshot.advance(this.#scanned(root))
      this.#timer.committed(this.#snapshot.lagBytes)
    })
  }

  /** Makes the files in `snapshotDir` hold the committed state. */
  async writeBack(): Promise<void> {
    if (this.#snapshot.lagBytes > 0) await this.#run('writing the snapshot', () => this.#snapshot.writeBack())
  }

  /** Restores the state directory to the last committed root and returns it. */
  rollback(): Promise<Hash> {
    return this.#run('rolling the state back', async () => {
      if (!(await this.#tryWriteBack())) await this.#freeRoom()
      await this.#snapshot.writeBack()
      await this.#snapshot.discard()
      if (!this.#snapshot.isIntact) await this.#snapshot.check()
      if (!this.#snapshot.isIntact) {
        throw new StateError('snapshot-damaged', 'the last agreed state is damaged: it has to be copied from a peer')
      }
      await this.#restore()
      return this.#snapshot.root
    })
  }

  /**
   * Makes the state directory and the snapshot equal to the root `agreed`. Only files with changed timestamps are read,
   * unless `reread` is set, which also finds silent corruption.
   *
   * @returns 'clean' if both had the root, and 'restored' if one was repaired from the other. With 'unknown', neither
   *   has the root, nor is it preserved. The caller must then replay from `committedRoot` or copy from a peer.
   */
  recover(agreed: Hash, options: { reread?: boolean } = {}): Promise<'clean' | 'restored' | 'unknown'> {
    return this.#run('recovering the state', async () => {
      if (options.reread === true) this.#tracked = undefined
      const isRepaired = await this.#snapshot.check(options.reread)
      const hasSnapshot = this.#snapshot.root === agreed
      if (hasSnapshot) await this.#snapshot.accept(agreed)
      const found = hasSnapshot ? await this.#tryScan(true) : await this.#findOrRestore(agreed)
      if (found === agreed) {
        if (!hasSnapshot) await this.#snapshot.advance(this.#scanned(agreed))
        return hasSnapshot && !isRepaired ? 'clean' : 'restored'
      }
      if (!hasSnapshot) return 'unknown'
      this.#log.warn({ found: found ?? 'no state', agreed }, 'the state is not the agreed one: restoring it')
      await this.#restore()
      return 'restored'
    })
  }

  /**
   * Returns the root of the state directory, or null if it holds no valid state. Also refreshes `isIntact`.
   *
   * @param result if this root is preserved or committed, the state directory gets it back
   */
  examine(result?: Hash): Promise<Hash | null> {
    return this.#run('looking at the state', async () => {
      await this.#snapshot.check()
      return (await this.#findOrRestore(result)) ?? null
    })
  }

  /** The journal has lost the commits that led to `root`. The snapshot counts as damaged until the next commit. */
  noteLostCommits(root: Hash): Promise<void> {
    return this.#run('looking at the state', () => this.#snapshot.noteLostCommits(root))
  }

  /**
   * Commits a copied tree and makes the state directory equal to it. After a crash, `recover` finds the old or the new
   * root. Throws StateError 'not-kept' if the file system has altered the files.
   */
  install(tree: DirNode, plan: InstallPlan): Promise<void> {
    return this.#run('replacing the state', async () => {
      try {
        await this.#snapshot.install(tree, plan)
        this.#watcher?.reset()
        await this.#restore(plan.duplicates)
        await this.#checkKept(tree)
      } catch (error) {
        const failure = toStateError(error, 'replacing the state')
        if (this.shortcomings === null || failure.code === 'disk-full' || isUnreadable(failure)) throw failure
        throw new StateError('not-kept', `${failure.message}; ${this.shortcomings}`, { cause: error })
      }
    })
  }

  /** Rescans the state directory and the snapshot, so that a copy can reuse their content. */
  async localTrees(): Promise<{ state: DirNode | undefined; snapshot: DirNode }> {
    return this.#run('reading the state', async () => {
      await this.#snapshot.check()
      const root = await this.#tryScan(true)
      return { state: root === undefined ? undefined : this.#tracked?.node, snapshot: this.#snapshot.tree }
    })
  }

  /** Runs `work` while no other call does, and the snapshot's files hold the committed state. */
  holdStill(work: () => Promise<void>): Promise<void> {
    return this.#run('reading the state', () => this.#snapshot.writeBack().then(work))
  }

  /** Waits for running calls, saves the index and closes the files. Idempotent. */
  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    await this.#queue
    this.#timer.stop()
    try {
      await this.#snapshot.checkpoint()
    } catch (error) {
      this.#log.warn({ err: error }, 'the snapshot of the state could not be put on the disk: the next start does it')
    }
    await Promise.all([this.#indexCache.save(this.#index), this.#watcher?.close()])
    await this.reader.close()
    this.#snapshot.close()
  }

  #run<T>(doing: string, work: () => Promise<T>): Promise<T> {
    if (this.#closed) return Promise.reject(new StateError('io', `${doing}: the state is closed`))
    const result = this.#queue.then(work).catch((error: unknown) => {
      // The watcher may have noted entries as checked whose results are now lost.
      this.#watcher?.reset()
      throw toStateError(error, doing)
    })
    this.#queue = result.catch(() => undefined)
    return result
  }

  /** Brings `#tracked` up to date with the state directory. */
  async #track(
    options: Pick<ScanOptions, 'unsupported' | 'limits' | 'wanted' | 'onUnreadable' | 'writes'>
  ): Promise<[TrackedDir, ScanStats]> {
    this.#scannedRoot = undefined
    this.#writes = options.writes
    const putBackToMs = findClockRewind(this.#scannedAt)
    const scannedAt = readClocks()
    if (putBackToMs !== undefined) this.#watcher?.reset()
    const scanner = new Scanner({
      putBackToMs,
      dir: this.stateDir,
      scratchDir: this.#snapshot.scratchDir,
      last: this.#tracked,
      watch: this.#watcher?.beginScan(this.#tracked?.entries ?? 0),
      hasTrueTimes: this.hasTrueTimes,
      normalise: 'all',
      ...options
    })
    this.#tracked = await scanner.run()
    this.#scannedAt = scannedAt
    return [this.#tracked, scanner.stats]
  }

  async #scan(written: readonly WrittenFile[] = []): Promise<ScanResult> {
    const startMs = performance.now()
    const writes = written.length > 0 ? await OwnWrites.of(written, this.#snapshot.scratchDir) : undefined
    for (const { name } of written) this.#partlyRead.add(name)
    const [{ node }, stats] = await this.#track({ unsupported: 'throw', limits: this.#limits, writes })
    const root = rootOf(node)
    this.#scannedRoot = root
    this.#readBytes = stats.hashedBytes
    await this.#indexCache.saveIfStale(this.#index, stats)
    return { ...stats, root, changed: root !== this.committedRoot, durationMs: performance.now() - startMs }
  }

  /** Checks every entry, whatever the kernel has reported or the node has written. */
  async #scanAll(): Promise<Hash> {
    this.#watcher?.reset()
    for (const name of this.#partlyRead) this.#tracked &&= await distrust(this.#tracked, [name])
    this.#partlyRead.clear()
    return (await this.#scan()).root
  }

  /**
   * Returns undefined if the directory holds no valid state.
   *
   * @param isSpare another copy exists, so content that overfills the disk may be given up
   */
  async #tryScan(isSpare: boolean): Promise<Hash | undefined> {
    try {
      return await this.#scanAll()
    } catch (error) {
      if (!(error instanceof StateError) || (error.code === 'io' && !isUnreadable(error))) throw error
      if (error.code === 'disk-full' && !isSpare) throw error
      this.#log.warn({ reason: error.message }, 'the state directory holds something that a state may not contain')
      return undefined
    }
  }

  /** Throws when the file system gives back something else than `tree`, which was written. */
  async #checkKept(tree: DirNode): Promise<void> {
    if ((await this.#scanAll()) === rootOf(tree)) return
    const [change] = await planChanges(this.#tracked?.node ?? tree, tree)
    // The snapshot is on the same file system, so its files are probably wrong too.
    await this.#snapshot.check()
    const path = JSON.stringify(change?.path ?? '')
    throw new StateError('not-kept', `${path} is not what was copied, as soon as it is read again`)
  }

  /** Like `#tryScan`, but first puts the wanted state back if it is the preserved or the committed one. */
  async #findOrRestore(wanted: Hash | undefined): Promise<Hash | undefined> {
    const isPreserved = wanted !== undefined && wanted === this.preservedRoot
    // A result that changed nothing has no group, and a power cut can take its files all the same.
    const isKept = isPreserved || (wanted === this.committedRoot && this.isIntact)
    const found = await this.#tryScan(isKept)
    if (found === wanted || !isKept) return found
    this.#log.warn({ found: found ?? 'no state', agreed: wanted }, 'the state is not the agreed one: restoring it')
    await this.#restore()
    if (isPreserved) await restorePreserved(this.#snapshot, this.stateDir)
    return await this.#tryScan(false)
  }

  #scanned(root: Hash | undefined): Scanned {
    if (this.#tracked === undefined || root === undefined || this.#scannedRoot !== root) {
      const found = this.#scannedRoot ?? 'nothing'
      throw new StateError('not-scanned', `commit of ${root}, but the last scan found ${found}`)
    }
    return { tracked: this.#tracked, dir: this.stateDir, source: this.#source, known: this.#writes?.mostlyUnchanged }
  }

  /** Returns false if the disk is full. An execution may have taken the room that earlier commits still need. */
  async #tryWriteBack(): Promise<boolean> {
    try {
      await this.#snapshot.writeBack()
      return true
    } catch (error) {
      if (toStateError(error, 'writing the snapshot').code !== 'disk-full') throw error
      return false
    }
  }

  /** Removes what has been added to the committed state. This needs nothing from the snapshot's files. */
  async #freeRoom(): Promise<void> {
    const { tree } = this.#snapshot
    await this.#snapshot.discard()
    // Unreadable files are left to the restore, which sets them aside.
    const [found] = await this.#track({ unsupported: 'remove', wanted: tree, limits: NO_LIMITS })
    await cutGrownFiles(this.#snapshot, this.stateDir, await planChanges(found.node, tree))
  }

  /**
   * Makes the state directory equal to the snapshot.
   *
   * @param files prepared and verified files, by the missing path that each is for
   */
  async #restore(files: ReadonlyMap<string, string> = new Map()): Promise<void> {
    const { tree } = this.#snapshot
    const unreadable = new UnreadableFiles(this.stateDir, new SetAside(this.metaDir, this.#log))
    const onUnreadable = unreadable.beginScan()
    const [found] = await this.#track({ unsupported: 'remove', wanted: tree, limits: NO_LIMITS, onUnreadable })
    const nowMs = Date.now()
    const changes = await planChanges(found.node, tree)
    if (!unreadable.isEmpty) for (const change of changes) await unreadable.setAside(change.path)
    await restoreChanges(this.#snapshot, this.stateDir, changes, { dir: duplicatesDir(this.metaDir), files })
    this.#tracked = await adoptTree(this.stateDir, tree, found, nowMs)
    this.#scannedRoot = rootOf(tree)
  }

  get #index(): ScanIndex {
    return { state: this.#tracked, snapshot: this.#snapshot.isIntact ? this.#snapshot.written : undefined }
  }
}
