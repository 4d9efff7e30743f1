/**
 * The last agreed state, kept durable at the cost of one fsync per ledger. It consists of a second directory tree (the
 * files) and a write-ahead journal of what has changed since that tree was last synced.
 *
 * - A group is the journal's list of operations that turns one root into the next.
 * - A group is preserved when it is durable but not yet agreed. The node does that before it signs a result.
 * - A commit appends a commit mark, and adds the group to an overlay in memory. The files then lag behind.
 * - A write-back applies the overlay to the files. A checkpoint syncs the files and empties the journal.
 *
 * Invariants:
 * - At most one group is preserved, and it is the last one.
 * - The files change only after the commit mark is durable, because the journal has no undo records.
 * - Operations are idempotent, so replaying the journal repairs any mix of old and new bytes. The root is recomputed
 *   after a replay, and a mismatch marks the snapshot as damaged.
 *
 * For example, the files hold root A, the journal has committed B and preserved C, and the power fails. `open` replays
 * the group of B into the files, and offers C as `preservedRoot`, since the network may have agreed on it.
 */

import fs from 'node:fs'
import path from 'node:path'
import type { Logger } from 'pino'
import type { Hash } from '../../../base/model/index.ts'
import type { FileLoss } from '../../../base/system/watched-file.ts'
import { SetAside } from '../../../base/util/set-aside.ts'
import { copyTree } from '../disk/copy-tree.ts'
import { StateError } from '../disk/errors.ts'
import { distrust, NOTHING_TRACKED, type TrackedDir } from '../scan/tracked.ts'
import { type Change, type Operation, planChanges } from '../tree/changes.ts'
import { type DirNode, EMPTY_ROOT, rootOf, sameNode } from '../tree/tree.ts'
import { type Content, recordChanges } from './changed-bytes.ts'
import { SnapshotJournal } from './journal.ts'
import { JournalLimit } from './journal-limit.ts'
import { openSalvaged } from './journal-salvage.ts'
import { checkAsScanned } from './large-files.ts'
import { type InstallPlan, type Scanned, withContent } from './next-state.ts'
import { Overlay } from './overlay.ts'
import { type Group, RecentGroups } from './recent-groups.ts'
import { SnapshotFiles } from './snapshot-files.ts'

/** With this many suspect files, the next check reads all files. */
const SUSPECTS_MAX = 1000

export interface SnapshotOptions {
  metaDir: string
  log: Logger
  /** The scan cache of the snapshot from the saved index, if there is one. */
  known: TrackedDir | undefined
}

/** Is notified before the files change, so that it can keep older states readable. */
export interface SnapshotObserver {
  /** True if the files have to hold this root before they hold a later one. */
  needs(root: Hash): boolean
  beforeWrite(changes: readonly Change[]): Promise<void>
}

/** A write that is about to change the files in `dir` from one tree into another. */
export interface SnapshotWrite {
  dir: string
  from: DirNode
  to: DirNode
  operations(): Iterable<Operation> | AsyncIterable<Operation>
}

/** Calls that write must not overlap, which `StateStore` ensures. See also protocols/storage.md. */
export class Snapshot {
  readonly dir: string
  readonly scratchDir: string
  readonly recent = new RecentGroups()
  observer: SnapshotObserver | undefined
  /** Must not throw. */
  beforeWrite: ((write: SnapshotWrite) => Promise<void>) | undefined
  /** Resolves once a commit that is written from the journal has ended. Meanwhile the snapshot is not readable. */
  writing: Promise<void> = Promise.resolve()
  /** How many checks have found the files altered. */
  damageCount = 0
  readonly #options: SnapshotOptions
  readonly #journal: SnapshotJournal
  readonly #limit: JournalLimit
  readonly #files: SnapshotFiles
  /** The committed state while the files lag behind it, and the content that they lack. */
  #ahead: { tracked: TrackedDir; overlay: Overlay } | undefined
  /** The journal's preserved group, if it is in memory too. */
  #preserved: Group | undefined
  /** True while committed changes are not fully applied, as after an I/O error. */
  #behind = false
  #damaged = false
  /** True if the journal is to be emptied whatever its size. */
  #isJournalDue = false
  /** Files to be read at the next check. */
  readonly #suspects = new Set<string>()

  private constructor(options: SnapshotOptions, journal: SnapshotJournal, files: SnapshotFiles) {
    this.#options = options
    this.dir = files.dir
    this.scratchDir = files.scratchDir
    this.#journal = journal
    this.#limit = new JournalLimit(options.metaDir)
    this.#files = files
  }

  /** Opens or makes the snapshot and brings it to the last committed root of its journal. */
  static async open(options: SnapshotOptions): Promise<Snapshot> {
    const file = path.join(options.metaDir, 'journal')
    const files = new SnapshotFiles(options.metaDir, options.log, options.known ?? NOTHING_TRACKED)
    const aside = new SetAside(options.metaDir, options.log)
    await files.scan(options.known)
    const found = await openSalvaged(file, files, aside)
    if (found === undefined && fs.lstatSync(file, { throwIfNoEntry: false }) !== undefined) {
      await aside.move('state-journal', file, 'the state journal cannot be read')
    }
    const journal = found ?? (await SnapshotJournal.create(file, EMPTY_ROOT))
    const snapshot = new Snapshot(options, journal, files)
    try {
      if (journal.hasUnreadableRest) {
        await aside.copy('state-journal', journal.readRest(), 'the end of the state journal cannot be read')
      }
      await snapshot.#recover(found === undefined)
    } catch (error) {
      journal.close()
      throw error
    }
    return snapshot
  }

  /** The committed state. Its stat data may be those of the state directory. */
  get committed(): Pick<TrackedDir, 'node' | 'entries' | 'bytes'> {
    return this.#ahead?.tracked ?? this.#files.tracked
  }

  get tree(): DirNode {
    return this.committed.node
  }

  get root(): Hash {
    return rootOf(this.tree)
  }

  /** What the files hold. */
  get written(): TrackedDir {
    return this.#files.tracked
  }

  /** Roughly what a write-back would write. It is 0 if the files hold the committed state. */
  get lagBytes(): number {
    return this.#ahead?.overlay.weight ?? 0
  }

  /** The root of the result that the journal holds beyond the committed state, if any. */
  get preservedRoot(): Hash | undefined {
    const { preserved } = this.#journal
    return preserved?.base === this.root ? preserved.root : undefined
  }

  preservedOperations(): AsyncIterable<Operation> {
    return this.#journal.preservedOperations()
  }

  /** False when the files are not those of the last committed root: nothing can be restored from them. */
  get isIntact(): boolean {
    return this.isReadable && this.#suspects.size === 0
  }

  /** False when the tree is not that of the last committed root. Single files may be damaged nevertheless. */
  get isReadable(): boolean {
    return !this.#damaged && !this.#behind
  }

  /** A seqlock counter for the files. Null while they are being written, or are damaged. */
  get revision(): number | null {
    return this.isIntact && !this.isWriting ? this.#files.writeSequence : null
  }

  get isWriting(): boolean {
    return this.#files.writeSequence % 2 === 1
  }

  /** Makes a scanned state and all commits before it durable, in place of any state that was preserved earlier. */
  async preserve(next: Scanned): Promise<void> {
    await this.#repair()
    const root = rootOf(next.tracked.node)
    if (this.preservedRoot === root) return
    if (this.root === root && !this.#damaged) return await this.#journal.sync()
    const changes = await planChanges(this.tree, next.tracked.node)
    this.#preserved = await this.#recordScanned(next, changes, () => this.#journal.preserve(this.root, root))
  }

  /**
   * Makes a scanned state the committed one. If it is preserved, that takes no sync, and the files may lag. Otherwise it
   * is durable and written on return. An error before the commit mark leaves the old root. After a later error, the
   * next call finishes the commit.
   */
  async advance(next: Scanned): Promise<void> {
    await this.#repair()
    const { tracked } = next
    const root = rootOf(tracked.node)
    if (await this.accept(root)) return
    const changes = await planChanges(this.tree, tracked.node)
    await checkAsScanned(changes, tracked, next.dir)
    const group = this.preservedRoot === root && !this.#damaged ? this.#preserved : undefined
    if (group === undefined) {
      await this.writeBack()
      if (this.preservedRoot !== root) await this.#recordScanned(next, changes, () => this.#journal.commit(root))
      else this.#journal.commitPreserved(root)
      return await this.#writeLastGroup(tracked.node, changes)
    }
    if (this.observer?.needs(this.root)) await this.#writeOverlay()
    // Nothing is awaited from here on, so no peer can ask for the old root in between.
    this.#journal.commitPreserved(root)
    this.#preserved = undefined
    this.#ahead = { tracked, overlay: this.#ahead?.overlay ?? new Overlay() }
    this.#ahead.overlay.add(group.operations)
  }

  /** Like `advance` for an empty snapshot that need not survive a crash. The files are copied, without journal or sync. */
  async fill({ tracked, dir }: Scanned): Promise<void> {
    await copyTree(dir, this.dir)
    await this.#files.adopt(tracked.node)
    this.#journal.root = this.root
    await this.#journal.reset()
  }

  /** Like `advance`, but takes the content from the plan's durable prepared files and its block reader. */
  async install(next: DirNode, plan: InstallPlan): Promise<void> {
    await this.writeBack()
    await this.#repair()
    const root = rootOf(next)
    if (await this.accept(root)) return
    if (!sameNode(this.tree, plan.from)) throw new StateError('changing', 'the state changed while another was copied')
    await this.discard()
    await this.#record(root, plan.changes, plan, () => this.#journal.commit(root))
    await this.#writeLastGroup(next, plan.changes)
  }

  /** Discards the preserved group and its prepared files. */
  async discard(): Promise<void> {
    const hasFiles = this.#journal.preserved !== undefined && this.#preserved === undefined
    this.#preserved = undefined
    await this.#journal.discard()
    if (hasFiles) await this.#files.clearScratch()
  }

  /** Makes the files hold the committed state, without syncing them. */
  async writeBack(): Promise<void> {
    await this.#finishFailedWrite()
    await this.#writeOverlay()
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
    await this.writeBack()
    const isAll = reread || this.#suspects.size >= SUSPECTS_MAX
    let last: TrackedDir | undefined = isAll ? undefined : this.written
    if (last !== undefined) for (const file of this.#suspects) last = await distrust(last, file.split('/'))
    await this.#files.scan(last)
    this.#suspects.clear()
    const isAltered = this.root !== this.#journal.root
    if (isAltered) this.damageCount++
    if (isAltered && this.#journal.size > 0) {
      // Replaying the journal may repair the damage without another copy.
      await this.#replay()
      await this.#files.scan(this.written)
    }
    if (this.root === this.#journal.root) {
      if (this.#damaged) await this.#declareIntact()
      return isAltered
    }
    if (!this.#damaged) this.#warnOfDamage(this.#journal.root)
    this.#damaged = true
    return false
  }

  /** Records that `root` is committed although the damaged journal no longer leads to it. */
  async noteLostCommits(root: Hash): Promise<void> {
    await this.writeBack()
    this.#warnOfDamage(root)
    this.#journal.root = root
    this.#damaged = true
  }

  /** Accepts the current files as the committed state if they have this root. */
  async accept(root: Hash): Promise<boolean> {
    if (this.root !== root || this.#behind) return false
    if (this.#damaged) await this.#declareIntact()
    return true
  }

  /** Makes the files durable and empties the journal, unless a preserved state needs it. */
  async checkpoint(): Promise<void> {
    await this.#writeOverlay()
    const canEmpty = this.#journal.size > 0 && this.#journal.preserved === undefined
    if (canEmpty && this.isIntact) await this.#restartJournal(this.#journal.root)
  }

  /** Empties the journal, which holds bytes of earlier states. If a preserved state needs it, the next group does that. */
  async emptyJournalSoon(): Promise<void> {
    this.#isJournalDue = this.#journal.size > 0
    await this.checkpoint()
  }

  findJournalLoss(): FileLoss | null {
    return this.#journal.findLoss()
  }

  /** Replaces a lost journal by a checkpoint. The preserved group is written again if it is in memory. */
  async replaceJournal(): Promise<void> {
    const group = this.#journal.preserved && this.#preserved
    await this.#finishFailedWrite()
    await this.#restartJournal(this.#journal.root)
    this.#preserved = undefined
    if (group === undefined) return
    try {
      for (const operation of group.operations) await this.#journal.append(operation)
    } catch (error) {
      this.#journal.abort()
      throw error
    }
    await this.#journal.preserve(group.base, group.root)
    this.#preserved = group
  }

  close(): void {
    this.#files.close()
    this.#journal.close()
  }

  async #repair(): Promise<void> {
    await this.#finishFailedWrite()
    if (this.#suspects.size > 0) await this.check()
  }

  async #recordScanned(next: Scanned, changes: Change[], complete: () => Promise<void>): Promise<Group | undefined> {
    await this.discard()
    const root = rootOf(next.tracked.node)
    // The node's own writes may be what has left the snapshot wrong: they lack a bit that had flipped in the state.
    const scanned = this.#damaged ? { ...next, known: undefined } : next
    return await withContent(scanned, changes, this.scratchDir, (each) => this.#record(root, changes, each, complete))
  }

  /** Appends a group to the journal. Returns it, unless it is too large for memory. */
  async #record(root: Hash, changes: readonly Change[], content: Content, complete: () => Promise<void>) {
    const journal = this.#journal
    // Older groups must not be replayed before this one in two cases. A prepared file can be moved only once, and
    // changes after damage apply to the files as they are now.
    const mustEmpty =
      journal.size > 0 && (content.staged.size > 0 || this.#isJournalDue || this.#limit.isReached(journal))
    if (journal.needsReset || this.#damaged || mustEmpty) {
      await this.#restartJournal(journal.root, new Set(content.staged.values()))
    }
    const readOld = (file: string, position: number, bytes: Uint8Array): boolean => {
      const readFile = (part: Uint8Array) => this.#files.read(file, position, part)
      return this.#ahead === undefined ? readFile(bytes) : this.#ahead.overlay.read(file, position, bytes, readFile)
    }
    const prefetchOld = this.#files.prefetch.bind(this.#files)
    const kept = await recordChanges(journal, changes, { ...content, readOld, prefetchOld }, complete)
    const group = kept && { ...kept, base: this.root, root }
    if (group !== undefined) this.recent.add(group)
    return group
  }

  async #writeOverlay(): Promise<void> {
    const ahead = this.#ahead
    if (ahead === undefined || this.#behind) return
    const changes = await planChanges(this.written.node, ahead.tracked.node)
    // The overlay has only the bytes that differed from the files as they were.
    const altered = changes.filter((each) => each.kind === 'file' && each.base && this.#files.isAltered(each.path))
    await this.#write(ahead.tracked.node, changes, () => ahead.overlay.operations(changes))
    for (const { path } of altered) this.suspect(path)
  }

  /** Writes the group that was committed just now from the journal. The files hold the state before it. */
  async #writeLastGroup(next: DirNode, changes: readonly Change[]): Promise<void> {
    this.#preserved = undefined
    this.#behind = true
    const writing = this.#write(next, changes, () => this.#journal.operations(this.#journal.lastStart))
    this.writing = writing.catch(() => undefined)
    await writing
    // A journal that was truncated meanwhile may have yielded only a part of the group.
    if (this.#journal.findLoss()?.kind === 'truncated') await this.check(true)
    else if (this.#damaged) await this.#declareIntact()
  }

  async #write(next: DirNode, changes: readonly Change[], operations: SnapshotWrite['operations']) {
    try {
      // The journal cannot undo a write, so no file may change before the commit is durable.
      await this.#journal.sync()
      await this.observer?.beforeWrite(changes)
      await this.beforeWrite?.({ dir: this.dir, from: this.written.node, to: next, operations })
      await this.#files.write(operations(), false)
      await this.#files.adopt(next)
    } catch (error) {
      this.#behind = true
      throw error
    }
    this.#ahead = undefined
    this.#behind = false
  }

  /** Completes a write that an I/O error has interrupted, by replaying the journal. */
  async #finishFailedWrite(): Promise<void> {
    if (!this.#behind) return
    await this.#replay()
    await this.#files.scan(undefined)
    this.#ahead = undefined
    this.#behind = false
    this.#damaged = this.root !== this.#journal.root
  }

  async #replay(): Promise<void> {
    await this.#journal.sync()
    await this.#files.write(this.#journal.operations(), true)
  }

  /** Crash recovery: brings the files to the last committed root, and checks the preserved group. */
  async #recover(isNew: boolean): Promise<void> {
    const journal = this.#journal
    if (this.root !== journal.root && journal.hasLost(this.root)) {
      // The groups before the damage would undo those after it.
      this.#options.log.warn({ root: this.root }, 'the state journal is damaged, the snapshot is complete')
      await this.#declareIntact()
    } else journal.abort()
    if (!isNew && this.root !== journal.root) {
      // After a kill, the files mostly lag by a few commits only.
      await this.#files.replayAndScan(journal.operations(await journal.findCommit(this.root)))
    }
    if (this.root !== journal.root) {
      this.#damaged = true
      return this.#warnOfDamage(isNew ? null : journal.root)
    }
    for await (const operation of journal.pathOperations()) this.#files.touch(operation)
    const prepared = new Set<string>()
    for await (const each of journal.preservedOperations()) {
      if (each.kind === 'file' && each.staged !== undefined) prepared.add(each.staged)
    }
    // A commit would take a missing prepared file for one that it has moved into place already.
    const found = new Set(fs.readdirSync(this.scratchDir))
    if ([...prepared].some((name) => !found.has(name))) await this.discard()
    // The files of committed groups are in place. Other scratch files were left by a killed process.
    await this.#files.clearScratch(prepared)
  }

  #warnOfDamage(expected: Hash | null): void {
    this.#options.log.warn(
      { found: this.root, expected },
      expected === null
        ? 'the state journal is missing or damaged: the snapshot counts only if its root is the agreed one'
        : 'the state snapshot is damaged: it will be rebuilt from the state or from peers'
    )
  }

  /** Declares the current files to be the committed state. */
  async #declareIntact(): Promise<void> {
    await this.#restartJournal(this.root)
    this.#damaged = false
  }

  /** Syncs the files, and replaces the journal by an empty one that begins at `root`. */
  async #restartJournal(root: Hash, keep?: ReadonlySet<string>): Promise<void> {
    await this.#writeOverlay()
    // After damage nothing is known to be on the disk.
    const isKnown = root === this.#journal.root && !this.#damaged
    try {
      await this.#files.sync(!isKnown)
    } catch (error) {
      // After a failed sync, the kernel marks the lost pages as clean. They must be written again before the next sync.
      if (isKnown) {
        this.#behind = true
        await this.#replay()
        this.#behind = false
      }
      throw error
    }
    this.#journal.root = root
    await this.#journal.reset()
    this.#isJournalDue = false
    await this.#files.clearScratch(keep)
  }
}
