/**
 * The entry point of src/storage/state. The node keeps the state twice: the state directory, in which the contract works, and
 * the snapshot, a private copy of the last agreed state with a write-ahead journal. `StateStore` coordinates the two.
 *
 * A ledger passes through these steps:
 * 1. `undoOutsideChanges` checks the state directory, and after `expectWrites` the contract changes it.
 * 2. `scan` computes the new Merkle root.
 * 3. `preserve` makes that result durable, before the node signs it.
 * 4. If the network agrees on the root, `commit` makes it the snapshot's. Otherwise `rollback` restores the directory.
 *
 * The snapshot's files follow the commits lazily (`writeBack`). After a restart, `open` and `recover` bring both copies
 * back to the agreed root.
 */

import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Logger } from 'pino'
import type { Hash } from '../../base/model/index.ts'
import type { WrittenFile } from '../../base/system/file-writes.ts'
import type { FileLoss } from '../../base/system/watched-file.ts'
import { LOG_EVENT } from '../../base/util/log-events.ts'
import { Mutex } from '../../base/util/mutex.ts'
import { removeTree } from '../../base/util/remove-tree.ts'
import { messageOf } from '../../base/util/thrown.ts'
import {
  INTERFERENCE,
  isDenied,
  isInterference,
  isStateError,
  isUnreadable,
  StateError,
  toStateError
} from './disk/errors.ts'
import { describeLacks, FILE_SYSTEM_ADVICE, findLacks } from './disk/file-system.ts'
import { DEFAULT_LIMITS, type StateLimits } from './disk/limits.ts'
import { prepareDirs } from './disk/places.ts'
import { WriteLease } from './disk/write-lease.ts'
import { hasTrueTimes, showsMappedWrites, UNTRUE_TIMES } from './scan/file-times.ts'
import { IndexCache } from './scan/index-cache.ts'
import { NOTHING_TRACKED, type TrackedDir } from './scan/tracked.ts'
import { Watcher } from './scan/watcher.ts'
import type { PinnedState } from './serve/pinned-state.ts'
import { SnapshotReader } from './serve/reader.ts'
import { checkRoomForCommit, hasAmpleRoom } from './snapshot/disk-space.ts'
import type { InstallPlan } from './snapshot/next-state.ts'
import { type OutsideChange, OutsideChanges } from './snapshot/outside-changes.ts'
import type { RecentGroups } from './snapshot/recent-groups.ts'
import { Snapshot, type SnapshotWrite } from './snapshot/snapshot.ts'
import { duplicatesDir } from './snapshot/staging.ts'
import { type ScanResult, StateDirectory } from './snapshot/state-directory.ts'
import { type StateCopy, Verifier } from './snapshot/verifier.ts'
import { WriteBackTimer } from './snapshot/write-back-timer.ts'
import { type DirNode, EMPTY_ROOT } from './tree/tree.ts'

const DAMAGED = 'the last agreed state is damaged: it has to be copied from a peer'

export interface StateStoreOptions {
  /** The directory in which the contract keeps its files. It is created if it is missing. */
  stateDir: string
  /** The node's private directory, on the same file system but outside `stateDir`. It is created if it is missing. */
  metaDir: string
  log: Logger
  limits?: Partial<StateLimits>
  /** For a node's own state: what changes without `expectWrites` is set aside, reported and undone. */
  isGuarded?: boolean
}

/**
 * The contract's state on this node: hashing, commit, rollback and crash recovery. Calls run one at a time. No program
 * may write to the state directory during a call, and `scan` and `commit` detect such writes.
 */
export class StateStore {
  readonly stateDir: string
  /** A message for the operator about the features that the file system lacks, or null if it lacks none. */
  readonly shortcomings: string | null
  /** False if every scan has to read every file. */
  readonly hasTrueTimes: boolean
  readonly showsMappedWrites: boolean
  readonly reader: SnapshotReader
  readonly metaDir: string
  /** The snapshot's files. They always hold `writtenTree`, which equals the committed state after `writeBack`. */
  readonly snapshotDir: string
  readonly recentGroups: Pick<RecentGroups, 'between'>
  readonly #log: Logger
  readonly #snapshot: Snapshot
  readonly #timer: WriteBackTimer
  readonly #indexCache: IndexCache
  readonly #watcher: Watcher | undefined
  readonly #guard: { lease: WriteLease; changes: OutsideChanges } | undefined
  readonly #directory: StateDirectory
  readonly #mutex = new Mutex()
  #closed = false
  readonly #losses: FileLoss[] = []

  private constructor(
    options: StateStoreOptions,
    snapshot: Snapshot,
    indexCache: IndexCache,
    known: TrackedDir | undefined,
    lacks: readonly string[]
  ) {
    this.stateDir = path.resolve(options.stateDir)
    this.metaDir = path.resolve(options.metaDir)
    this.shortcomings = describeLacks(this.stateDir, lacks)
    this.#log = options.log
    this.#snapshot = snapshot
    this.#indexCache = indexCache
    // Events cannot be matched to entries on a file system that alters names.
    this.#watcher = lacks.length === 0 ? new Watcher(this.stateDir, options.log) : undefined
    this.hasTrueTimes = hasTrueTimes(snapshot.scratchDir)
    this.showsMappedWrites = showsMappedWrites(snapshot.scratchDir)
    this.reader = new SnapshotReader(snapshot, this.metaDir, () => this.writeBack())
    this.#guard = options.isGuarded
      ? { lease: new WriteLease(this.metaDir), changes: new OutsideChanges(this.stateDir, this.metaDir, options.log) }
      : undefined
    this.#directory = new StateDirectory({
      dir: this.stateDir,
      metaDir: this.metaDir,
      snapshot,
      indexCache,
      known,
      watcher: this.#watcher,
      guard: this.#guard,
      hasTrueTimes: this.hasTrueTimes,
      limits: { ...DEFAULT_LIMITS, ...options.limits },
      log: options.log
    })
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
      const store = new StateStore(options, snapshot, indexCache, index.state, await findLacks(snapshot.scratchDir))
      if (store.shortcomings !== null) options.log.warn(`${store.shortcomings}; ${FILE_SYSTEM_ADVICE}`)
      if (!store.hasTrueTimes) options.log.info(UNTRUE_TIMES)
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

  /**
   * A seqlock counter for the snapshot's files: equal values before and after a read mean that nothing was written.
   * Null during a write or after damage.
   */
  get snapshotRevision(): number | null {
    return this.#snapshot.revision
  }

  get isWritingSnapshot(): boolean {
    return this.#snapshot.isWriting
  }

  /** Rises whenever the snapshot's files are found damaged. */
  get damageCount(): number {
    return this.#snapshot.damageCount
  }

  /** False if the snapshot was damaged from outside. `recover` or a copy from peers repairs it. */
  get isIntact(): boolean {
    return this.#snapshot.isIntact
  }

  /** The tree of the last scan, if any. */
  get scannedTree(): DirNode | undefined {
    return this.#directory.scannedTree
  }

  /** The last change that something other than the contract has made to the state directory, if it is recent. */
  get outsideChange(): OutsideChange | null {
    return this.#guard?.changes.recent ?? null
  }

  /** What may have spoilt the state directory while the snapshot is damaged too. The paths begin with `state/`. */
  get newerFiles(): readonly string[] {
    return this.isIntact ? [] : this.#directory.newerFiles
  }

  /**
   * Call this before an execution on the committed state `root`, until it returns false: whoever has changed something
   * may not have finished. Unless something has changed, it reads only the stat data of entries that no watch covers.
   * Throws StateError 'snapshot-damaged' if a change cannot be undone.
   */
  undoOutsideChanges(root: Hash): Promise<boolean> {
    return this.#run('checking the state', async () => {
      const { outsideChange } = this
      if (this.#directory.scannedRoot === root) await this.#directory.evictForeignEntries()
      else this.#directory.suspect()
      if (this.#directory.scannedRoot === root) return this.outsideChange !== outsideChange
      if (this.committedRoot !== root) throw new StateError('snapshot-damaged', DAMAGED)
      await this.#rollBack()
      return true
    })
  }

  /** Call this just before the contract runs, and `scan` or `rollback` after it. */
  expectWrites(): void {
    this.#directory.expectWrites()
  }

  /** Returns true once after a file was deleted, edited or replaced from outside. A process may hold the old one open. */
  takeReplaced(): boolean {
    return this.#directory.takeReplaced()
  }

  /**
   * Computes the root of the state directory, and reads only files that changed since the last scan. Permissions and
   * hard links are normalised as protocols/state.md describes. Throws StateError 'unsupported-entry', 'limit' or
   * 'changing'.
   *
   * @param written what the node has written for the last execution. Of these files, only those parts are read.
   */
  scan(written: readonly WrittenFile[] = []): Promise<ScanResult> {
    return this.#run('scanning the state', () => this.#directory.scan(written))
  }

  /** Returns why there is not enough disk space to commit what the last scan found, or null. */
  checkRoomForCommit(): Promise<string | null> {
    return this.#run('looking for room for the state', async () => {
      const { index, scannedRoot, changedBytesMax } = this.#directory
      if (index.state === undefined || scannedRoot === this.committedRoot) return null
      if (hasAmpleRoom(this.stateDir, changedBytesMax + this.#snapshot.lagBytes)) return null
      if (!(await this.#tryWriteBack())) return 'lack of disk space: the execution has filled the disk'
      return await checkRoomForCommit(this.#snapshot.tree, index.state.node, this.stateDir)
    })
  }

  /** Makes the scanned state durable, whether it is agreed or not. Throws StateError 'changing' if it has changed since. */
  preserve(): Promise<void> {
    return this.#run('writing the state to the disk', async () => {
      do await this.#snapshot.preserve(this.#directory.scanned(this.#directory.scannedRoot))
      while (await this.#rescueJournal())
      this.#timer.synced(this.#snapshot.lagBytes)
    })
  }

  /**
   * Commits the scanned root, which the network has agreed on. If it was preserved, the commit is not synced, so after
   * a power cut the root may be `preservedRoot` again.
   */
  commit(root: Hash): Promise<void> {
    return this.#run('committing the state', async () => {
      for (let tries = 1; ; tries++) {
        try {
          await this.#snapshot.advance(this.#directory.scanned(root))
          return this.#timer.committed(this.#snapshot.lagBytes)
        } catch (error) {
          const isKept = this.#guard !== undefined && (root === this.preservedRoot || root === this.committedRoot)
          const isHit = isStateError(error, 'not-scanned') || isInterference(error) || isDenied(error)
          if (!isKept || !isHit) throw error
          if (tries > 1) await delay(INTERFERENCE.pauseMs)
          if (tries === INTERFERENCE.tries || !(await this.#putBack(root)))
            throw new StateError('changing', messageOf(error), { cause: error })
        }
      }
    })
  }

  /** Like `commit` for a disposable store, whose first state is only copied. */
  async commitFirst(root: Hash): Promise<void> {
    if (this.committedRoot !== EMPTY_ROOT || root === EMPTY_ROOT) return await this.commit(root)
    await this.#run('committing the state', () => this.#snapshot.fill(this.#directory.scanned(root)))
  }

  /** @param listener must not throw */
  beforeSnapshotWrite(listener: (write: SnapshotWrite) => Promise<void>): void {
    this.#snapshot.beforeWrite = listener
  }

  /**
   * Tries to undo a change from outside that has hit a result before its commit. The result comes from the journal,
   * because a second execution may differ, and then nobody might have the agreed state.
   *
   * @returns false if a further try cannot help
   */
  async #putBack(root: Hash): Promise<boolean> {
    try {
      await this.#snapshot.writeBack()
      await this.#directory.findOrRestore(root)
    } catch (error) {
      if (isStateError(error, 'snapshot-damaged')) return false
      if (!isInterference(error)) throw error
      this.#watcher?.reset()
    }
    return true
  }

  /** Makes the files in `snapshotDir` hold the committed state. */
  async writeBack(): Promise<void> {
    if (this.#snapshot.lagBytes > 0) await this.#run('writing the snapshot', () => this.#snapshot.writeBack())
  }

  /** Restores the state directory to the last committed root and returns it. */
  rollback(): Promise<Hash> {
    return this.#run('rolling the state back', () => this.#rollBack())
  }

  async #rollBack(): Promise<Hash> {
    if (!(await this.#tryWriteBack())) await this.#directory.freeRoom()
    await this.#snapshot.writeBack()
    await this.#snapshot.discard()
    if (!this.#snapshot.isIntact) await this.#snapshot.check()
    if (!this.#snapshot.isIntact) throw new StateError('snapshot-damaged', DAMAGED)
    await this.#directory.restore()
    return this.#snapshot.root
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
      await this.#directory.evictForeignEntries()
      if (options.reread === true) this.#directory.forget()
      const isRepaired = await this.#snapshot.check(options.reread)
      const hasSnapshot = this.#snapshot.root === agreed
      if (hasSnapshot) await this.#snapshot.accept(agreed)
      const found = hasSnapshot ? await this.#directory.tryScan(true) : await this.#directory.findOrRestore(agreed)
      if (found === agreed) {
        if (!hasSnapshot) await this.#snapshot.advance(this.#directory.scanned(agreed))
        return hasSnapshot && !isRepaired ? 'clean' : 'restored'
      }
      if (!hasSnapshot) return 'unknown'
      this.#log.warn(
        { event: LOG_EVENT.stateRestored, found: found ?? 'no state', agreed },
        'the state is not the agreed one: restoring it'
      )
      await this.#directory.restore()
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
      return (await this.#directory.findOrRestore(result)) ?? null
    })
  }

  /** Begins a pass over one copy of the state, which `findDamage` carries out. */
  beginVerifying(copy: StateCopy): Verifier {
    return copy === 'state'
      ? new Verifier(copy, this.stateDir, this.scannedTree ?? this.committedTree)
      : new Verifier(copy, this.snapshotDir, this.writtenTree)
  }

  /** Verifies the next blocks of a pass. Returns a file whose content has changed although its stat data have not, or null. */
  findDamage(verifier: Verifier, blocks: number): Promise<string | null> {
    return this.#run('verifying the state', async () => {
      const { state, snapshot } = this.#directory.index
      const scanned = this.scannedTree === undefined ? undefined : state
      // A copy whose content is not known has nothing to be compared with, and is read before its next use.
      const known = (verifier.copy === 'state' ? scanned : snapshot) ?? NOTHING_TRACKED
      const damaged = await verifier.findDamage(known, blocks)
      if (verifier.copy === 'state') this.#directory.watchAhead(verifier.opened)
      return damaged
    })
  }

  /** Lets later scans skip these files of the state directory while nothing touches them. */
  watch(files: readonly string[]): Promise<void> {
    return this.#run('watching the state', async () => this.#directory.watchAhead(files))
  }

  /** How many entries inotify can watch, or null if it is not in use. Each scan checks those beyond. */
  get watchCapacity(): number | null {
    return this.#watcher?.capacity ?? null
  }

  /**
   * Reads one copy whole, and repairs it from the other and from the journal. The state directory keeps the root of its
   * last scan. While that root waits for its commit, the snapshot may stay damaged until the commit.
   *
   * @returns false if both copies are damaged in the same block, so that only a peer has the state
   */
  repair(copy: StateCopy): Promise<boolean> {
    return this.#run('repairing the state', async () => {
      const wanted = this.#directory.scannedRoot ?? this.committedRoot
      const isCommitted = wanted === this.committedRoot
      try {
        await this.#directory.evictForeignEntries()
        if (copy === 'state') this.#directory.forget()
        await this.#snapshot.check(copy === 'snapshot')
        if (copy === 'state' && (await this.#directory.findOrRestore(wanted)) !== wanted) return false
        if (isCommitted && !this.#snapshot.isIntact) await this.#snapshot.advance(this.#directory.scanned(wanted))
        return true
      } catch (error) {
        const isDamage = isStateError(error, 'snapshot-damaged', 'changing', 'not-scanned')
        if (!isDamage && !isUnreadable(error)) throw error
        // A copy from peers must not take the damaged blocks for sound ones.
        this.#directory.forget()
        return false
      }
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
        await this.#directory.restore(plan.duplicates)
        await this.#directory.checkKept(tree)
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
      const root = await this.#directory.tryScan(true)
      return { state: root === undefined ? undefined : this.#directory.scannedTree, snapshot: this.#snapshot.tree }
    })
  }

  /** Writes the committed state back to the snapshot's files, and runs `work` while all other calls wait. */
  holdStill(work: () => Promise<void>): Promise<void> {
    return this.#run('reading the state', () => this.#snapshot.writeBack().then(work))
  }

  /** Keeps the committed state readable until the caller releases it. Returns undefined unless it `isIntact`. */
  pin(): Promise<PinnedState | undefined> {
    return this.#run('reading the state', async () => {
      await this.#snapshot.writeBack()
      return this.isIntact ? this.reader.pinWritten() : undefined
    })
  }

  /**
   * Drops what the store still has of earlier states: the journal's changes, the blocks that are held for peers, and the
   * names of files in the index. Something that is in use goes with the next call at the latest.
   */
  eraseEarlierStates(): Promise<void> {
    return this.#run('erasing earlier states', async () => {
      this.reader.releaseOld()
      this.#guard?.changes.eraseExpired()
      await this.#snapshot.emptyJournalSoon()
      await this.#indexCache.saveSoon(this.#directory.index)
    })
  }

  /** Replaces the journal if another process has deleted or truncated it. Returns the losses since the last call. */
  async rescue(): Promise<FileLoss[]> {
    // Every call begins with the rescue.
    if (this.#snapshot.findJournalLoss() !== null) await this.#run('replacing the state journal', async () => {})
    return this.#losses.splice(0)
  }

  /** Returns true if the journal was lost. */
  async #rescueJournal(): Promise<boolean> {
    const loss = this.#snapshot.findJournalLoss()
    if (loss === null) return false
    const { preservedRoot } = this
    await this.#snapshot.replaceJournal()
    this.#losses.push(loss)
    if (preservedRoot === undefined || preservedRoot !== this.#directory.scannedRoot) return true
    // A result that is too large for memory, or older than this process, is read from the state directory again.
    await this.#snapshot.preserve(this.#directory.scanned(preservedRoot)).catch((error: unknown) => {
      // A commit reports a changed directory itself, and a rollback must go on.
      if (!isStateError(error, 'changing')) throw error
    })
    return true
  }

  /** Waits for running calls, saves the index and closes the files. Idempotent. */
  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    await this.#mutex.settled()
    this.#timer.stop()
    this.#guard?.lease.end()
    try {
      await this.#snapshot.checkpoint()
    } catch (error) {
      this.#log.warn({ err: error }, 'the state snapshot could not be written to disk: the next start does it')
    }
    await Promise.all([this.#indexCache.save(this.#directory.index), this.#watcher?.close()])
    await this.reader.close()
    this.#snapshot.close()
  }

  #run<T>(doing: string, work: () => Promise<T>): Promise<T> {
    if (this.#closed) return Promise.reject(new StateError('io', `${doing}: the state is closed`))
    return this.#mutex.run(async () => {
      try {
        await this.#rescueJournal()
        return await work()
      } catch (error) {
        // The watcher may have noted entries as checked whose results are now lost.
        this.#watcher?.reset()
        throw toStateError(error, doing)
      }
    })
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
}

/** What higher layers get of a running node's store. They cannot scan, commit or roll back. */
export type SharedState = Pick<StateStore, 'committedRoot' | 'committedTree' | 'committedSize' | 'scannedTree'> &
  Pick<StateStore, 'pin' | 'reader' | 'metaDir' | 'snapshotDir' | 'stateDir' | 'writtenTree' | 'isIntact'> &
  Pick<StateStore, 'watchCapacity' | 'shortcomings' | 'showsMappedWrites' | 'outsideChange' | 'newerFiles'>
