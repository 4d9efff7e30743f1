import fs from 'node:fs'
import path from 'node:path'
import type { Logger } from 'pino'
import { SetAside } from '../../base/set-aside.js'
import type { Hash } from '../../model/index.js'
import { StateError, toStateError } from '../disk/errors.js'
import { removeTree, syncPaths } from '../disk/files.js'
import { NO_LIMITS } from '../disk/limits.js'
import { adoptTree } from '../scan/adopt.js'
import type { KnownChange } from '../scan/own-writes.js'
import { Scanner } from '../scan/scanner.js'
import { changedPaths, distrust, NOTHING_TRACKED, type TrackedDir } from '../scan/tracked.js'
import { type BlockReader, type Change, planChanges } from '../tree/changes.js'
import { type DirNode, EMPTY_ROOT, rootOf, sameNode } from '../tree/tree.js'
import { type Describe, describeChanges, findKnownPages } from './changed-pages.js'
import { isJournalTooLarge } from './disk-space.js'
import { SnapshotJournal } from './journal.js'
import { changedSinceScan, stageLargeFiles } from './large-files.js'
import { BlockSource } from './source.js'
import { stagingDir } from './staging.js'
import { replacesEntry, UnreadableFiles } from './unreadable-files.js'
import { TreeWriter } from './writer.js'

/** A larger journal is checkpointed and emptied. */
const JOURNAL_BYTES_MAX = 64 * 1024 * 1024
/** With this many suspect files, the next check reads all files. */
const SUSPECTS_MAX = 1000

export interface SnapshotOptions {
  metaDir: string
  log: Logger
  /** What a former scan of the snapshot saw. */
  known: TrackedDir | undefined
}

/** How a state that was copied becomes the snapshot. */
export interface InstallPlan {
  /** The snapshot's tree when the changes were planned. */
  from: DirNode
  changes: readonly Change[]
  /** Path of a change -> the prepared file, as the journal names it. */
  staged: ReadonlyMap<string, string>
  /** Path of a file that the state directory lacks -> a second prepared file, in the same form. */
  duplicates: ReadonlyMap<string, string>
  /** Reads the content of changes without a prepared file. */
  readBlock: BlockReader
}

/**
 * A second directory tree that holds the last agreed state. Changes go through a write-ahead journal, so a commit needs
 * only one sync, and a crash leaves the old or the new root.
 */
export class Snapshot {
  readonly dir: string
  readonly scratchDir: string
  /** Called before files of the snapshot change. */
  onBeforeChange: ((changes: readonly Change[]) => Promise<void>) | undefined
  readonly #options: SnapshotOptions
  #journal: SnapshotJournal
  #tracked: TrackedDir
  /** Paths that were written since the journal was emptied. */
  #touched = new Set<string>()
  /** True while a committed group of changes is not fully applied, as after an I/O error. */
  #behind = false
  #damaged = false
  /** Counts the starts and the ends of writing, so it is odd in between. */
  #writeMarks = 0
  /** Files to be read at the next check. */
  readonly #suspects = new Set<string>()
  readonly #unreadable: UnreadableFiles
  #written: Promise<void> = Promise.resolve()

  private constructor(options: SnapshotOptions, journal: SnapshotJournal, tracked: TrackedDir) {
    this.#options = options
    this.dir = path.join(options.metaDir, 'snapshot')
    this.scratchDir = path.join(options.metaDir, 'scratch')
    this.#unreadable = new UnreadableFiles(this.dir, new SetAside(options.metaDir, options.log))
    this.#journal = journal
    this.#tracked = tracked
  }

  /** Opens or makes the snapshot and brings it to the last root of its journal. */
  static async open(options: SnapshotOptions): Promise<Snapshot> {
    const file = path.join(options.metaDir, 'journal')
    fs.mkdirSync(path.join(options.metaDir, 'snapshot'), { recursive: true })
    fs.mkdirSync(path.join(options.metaDir, 'scratch'), { recursive: true })
    const found = await SnapshotJournal.open(file)
    const aside = new SetAside(options.metaDir, options.log)
    if (found === undefined && fs.lstatSync(file, { throwIfNoEntry: false }) !== undefined) {
      await aside.move('state-journal', file, 'the journal of the state cannot be read')
    }
    const journal = found ?? (await SnapshotJournal.create(file, EMPTY_ROOT))
    const snapshot = new Snapshot(options, journal, options.known ?? NOTHING_TRACKED)
    try {
      if (journal.hasUnreadableRest) {
        await aside.copy('state-journal', journal.readRest(), 'the end of the journal of the state cannot be read')
      }
      await snapshot.#settle(options.known, found === undefined)
    } catch (error) {
      journal.close()
      throw error
    }
    return snapshot
  }

  get tree(): DirNode {
    return this.#tracked.node
  }

  get tracked(): TrackedDir {
    return this.#tracked
  }

  get root(): Hash {
    return rootOf(this.tree)
  }

  /** False when the files are not those of the last committed root: nothing can be restored from them. */
  get isIntact(): boolean {
    return this.isReadable && this.#suspects.size === 0
  }

  /** False when the tree is not that of the last committed root. Single files may be damaged nevertheless. */
  get isReadable(): boolean {
    return !this.#damaged && !this.#behind
  }

  /** Null while the files are written or damaged. */
  get revision(): number | null {
    return this.isIntact && this.#writeMarks % 2 === 0 ? this.#writeMarks : null
  }

  /** Resolves once the files hold the root that is being written, or could not be written. */
  get written(): Promise<void> {
    return this.#written
  }

  /**
   * Durably makes the snapshot equal to `next`, whose files are in `sourceDir`. An error before the commit point leaves
   * the old root. After a later error, the next call finishes the commit.
   */
  async advance(next: TrackedDir, sourceDir: string, known?: ReadonlyMap<string, KnownChange>): Promise<void> {
    await this.catchUp()
    if (this.#suspects.size > 0) await this.check()
    if (await this.accept(rootOf(next.node))) return
    const changes = await planChanges(this.tree, next.node)
    const pagesOf = (change: Change) => findKnownPages(change, known?.get(change.path), sourceDir)
    const others = changes.filter((change) => pagesOf(change) === undefined)
    const staged = await stageLargeFiles(others, next, sourceDir, this.scratchDir)
    const source = new BlockSource(sourceDir)
    const describe = describeChanges(this.dir, staged, async (file, node, index) => {
      const block = await source.read(file, node, index)
      if (block === undefined) throw changedSinceScan(file)
      return block
    })
    try {
      await this.#apply(next.node, changes, staged, (change) => pagesOf(change) ?? describe(change))
    } finally {
      source.close()
    }
  }

  /** Like `advance`, but takes the content from the plan's durable prepared files and its block reader. */
  async install(next: DirNode, plan: InstallPlan): Promise<void> {
    await this.catchUp()
    if (this.#suspects.size > 0) await this.check()
    if (await this.accept(rootOf(next))) return
    if (!sameNode(this.tree, plan.from)) throw new StateError('changing', 'the state changed while another was copied')
    await this.#apply(next, plan.changes, plan.staged, describeChanges(this.dir, plan.staged, plan.readBlock))
  }

  async #apply(
    next: DirNode,
    changes: readonly Change[],
    staged: ReadonlyMap<string, string>,
    describe: Describe
  ): Promise<void> {
    const start = await this.#prepare(changes, staged, rootOf(next), describe)
    for (const change of changes) this.#touch(change.path)
    this.#behind = true
    const writing = this.#write(next, changes, start)
    this.#written = writing.catch(() => undefined)
    await writing
    if (this.#damaged) await this.#makeSound()
  }

  async #write(next: DirNode, changes: readonly Change[], start: number): Promise<void> {
    await this.onBeforeChange?.(changes)
    await this.#replay(start, false)
    this.#tracked = await adoptTree(this.dir, next, this.#tracked, undefined)
    this.#behind = false
  }

  /** Commits the changes to the journal, and returns their offset in it. */
  async #prepare(
    changes: readonly Change[],
    staged: ReadonlyMap<string, string>,
    root: Hash,
    describe: Describe
  ): Promise<number> {
    try {
      // Older groups must not be replayed before this one in two cases. A prepared file can be moved only once, and
      // changes after damage apply to the files as they are now.
      const isWanted = staged.size > 0 || this.#damaged || this.#isJournalLong()
      if (this.#journal.needsReset || (isWanted && this.#journal.size > 0)) {
        await this.#restartJournal(this.#journal.root, new Set(staged.values()))
      }
      const start = this.#journal.end
      await this.#record(changes, root, describe)
      return start
    } catch (error) {
      // Fetched files stay for the next attempt. Local copies would only waste space.
      for (const name of staged.values()) {
        if (name.startsWith('staged-')) fs.rmSync(path.join(this.scratchDir, name), { force: true })
      }
      throw error
    }
  }

  #isJournalLong(): boolean {
    const { size } = this.#journal
    return size > JOURNAL_BYTES_MAX || isJournalTooLarge(size, this.#options.metaDir)
  }

  /** Carries out what an I/O error left undone. */
  async catchUp(): Promise<void> {
    if (!this.#behind) return
    await this.#replay(undefined, true)
    await this.#scan(undefined)
    this.#behind = false
    this.#damaged = this.root !== this.#journal.root
  }

  /** Marks a file whose content is wrong although its timestamps are unchanged. The next check reads it. */
  suspect(file: string): void {
    if (this.#suspects.size < SUSPECTS_MAX) this.#suspects.add(file)
  }

  /**
   * Rescans the snapshot, reading every file if `reread` is set. Afterwards the snapshot has the committed root, or
   * `isIntact` is false. Returns true if something was repaired.
   */
  async check(reread = false): Promise<boolean> {
    await this.catchUp()
    const isAll = reread || this.#suspects.size >= SUSPECTS_MAX
    let last: TrackedDir | undefined = isAll ? undefined : this.#tracked
    if (last !== undefined) for (const file of this.#suspects) last = await distrust(last, file.split('/'))
    await this.#scan(last)
    this.#suspects.clear()
    const isAltered = this.root !== this.#journal.root
    if (isAltered && this.#journal.size > 0) {
      // Replaying the journal may repair the damage without another copy.
      await this.#replay(undefined, true)
      await this.#scan(this.#tracked)
    }
    if (this.root === this.#journal.root) {
      if (this.#damaged) await this.#makeSound()
      return isAltered
    }
    if (!this.#damaged) this.#warnOfDamage(this.#journal.root)
    this.#damaged = true
    return false
  }

  /** Makes the snapshot's files durable and empties the journal, which can repair nothing then. */
  async checkpoint(): Promise<void> {
    if (this.#journal.size > 0 && this.isIntact) await this.#restartJournal(this.#journal.root)
  }

  close(): void {
    this.#journal.close()
  }

  async #settle(known: TrackedDir | undefined, isNew: boolean): Promise<void> {
    const journal = this.#journal
    await this.#scan(known)
    if (this.root !== journal.root && journal.hasLost(this.root)) {
      // The groups before the damage would undo those after it.
      this.#options.log.warn({ root: this.root }, 'the journal of the state is damaged, the snapshot is complete')
      await this.#makeSound()
    } else journal.abort()
    if (!isNew && this.root !== journal.root) {
      await this.#replay(undefined, true)
      await this.#scan(this.#tracked)
    }
    if (this.root === journal.root) {
      for await (const operation of journal.operations()) if ('path' in operation) this.#touch(operation.path)
      // All files that the journal names are in place. Other scratch files were left by a killed process.
      await this.#clearScratch()
      return
    }
    this.#damaged = true
    this.#warnOfDamage(isNew ? null : journal.root)
  }

  #warnOfDamage(expected: Hash | null): void {
    this.#options.log.warn(
      { found: this.root, expected },
      expected === null
        ? 'the journal of the state is missing or damaged: the snapshot counts only if its root is the agreed one'
        : 'the snapshot of the state is damaged: it will be rebuilt from the state or from peers'
    )
  }

  /** Accepts the current files as the committed state if they have this root. */
  async accept(root: Hash): Promise<boolean> {
    if (this.root !== root || this.#behind) return false
    if (this.#damaged) await this.#makeSound()
    return true
  }

  /** Declares the current files to be the committed state. */
  async #makeSound(): Promise<void> {
    await this.#restartJournal(this.root)
    this.#damaged = false
  }

  async #restartJournal(root: Hash, keep?: ReadonlySet<string>): Promise<void> {
    // After damage nothing is known to be on the disk.
    const isKnown = root === this.#journal.root && !this.#damaged
    const paths = isKnown ? this.#touched : await changedPaths(undefined, this.#tracked, this.dir)
    try {
      await syncPaths(this.dir, paths)
    } catch (error) {
      // After a failed sync, the kernel marks the lost pages as clean. They must be written again before the next sync.
      if (isKnown) {
        this.#behind = true
        await this.#replay(undefined, true)
        this.#behind = false
      }
      throw error
    }
    this.#journal.root = root
    await this.#journal.reset()
    this.#touched = new Set()
    await this.#clearScratch(keep)
  }

  async #clearScratch(keep: ReadonlySet<string> = new Set()): Promise<void> {
    for (const name of fs.readdirSync(this.scratchDir)) {
      if (!keep.has(name)) await removeTree(path.join(this.scratchDir, name), this.scratchDir)
    }
  }

  async #scan(last: TrackedDir | undefined): Promise<void> {
    const { dir, scratchDir } = this
    this.#tracked = await new Scanner({
      dir,
      scratchDir,
      limits: NO_LIMITS,
      last,
      unsupported: 'remove',
      onUnreadable: this.#unreadable.beginScan(),
      normalise: 'modes'
    }).run()
  }

  #touch(relative: string): void {
    this.#touched.add(path.join(this.dir, relative))
    this.#touched.add(path.dirname(path.join(this.dir, relative)))
  }

  async #replay(start: number | undefined, repeat: boolean): Promise<void> {
    const fetchedDir = stagingDir(this.#options.metaDir)
    const writer = new TreeWriter({ dir: this.dir, scratchDir: this.scratchDir, fetchedDir, repeat })
    this.#writeMarks++
    try {
      for await (const operation of this.#journal.operations(start)) {
        if (!this.#unreadable.isEmpty && replacesEntry(operation)) await this.#unreadable.setAside(operation.path)
        await writer.apply(operation)
      }
    } catch (error) {
      throw toStateError(error, 'writing the snapshot of the state')
    } finally {
      this.#writeMarks++
      writer.close()
    }
  }

  async #record(changes: readonly Change[], root: Hash, describe: Describe): Promise<void> {
    try {
      for (const change of changes)
        for await (const operation of describe(change)) await this.#journal.append(operation)
      await this.#journal.commit(root)
    } catch (error) {
      this.#journal.abort()
      throw toStateError(error, 'writing the journal of the state')
    }
  }
}
