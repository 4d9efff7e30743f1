/**
 * Saves occasional full copies of the state, so that the `replay` command can re-execute past ledgers without starting
 * at the genesis. Consensus and recovery never use them, so a checkpoint that cannot be written is only logged.
 *
 * A copy is written in the background from a pinned version of the state, while ledgers go on. All checkpoints together
 * stay within the `historystate` budget, and are thinned out so that the gaps grow with age.
 *
 * The newest states need no copy, because the undo log leads back to them from the snapshot.
 */

import { rename, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from 'pino'
import type { ConsensusConfig, Hash, LedgerHeader } from '../../../base/model/index.ts'
import { QUIET_ROUNDTIME_MS } from '../../../base/model/pace.ts'
import { measureDisk } from '../../../base/system/disk-room.ts'
import { durationMs } from '../../../base/util/duration.ts'
import { makeDirs, removeAll } from '../../../base/util/files.ts'
import { formatBytes } from '../../../base/util/format.ts'
import { restAfter } from '../../../base/util/pause.ts'
import type { NodeConfig } from '../../../config/index.ts'
import type { ContractRunner } from '../../../contract/index.ts'
import { lifetimeOf, periodOf } from '../../../contract/resident/lifetime.ts'
import { KEPT_FOR_OTHERS, type LedgerStore } from '../../../storage/ledger/index.ts'
import {
  blockCount,
  blockHash,
  blockLength,
  type Checkpoint,
  checkpointAt,
  checkpointsDir,
  type DirNode,
  EMPTY_ROOT,
  EXECUTABLE_MODE,
  FILE_MODE,
  type FileNode,
  listCheckpoints,
  rootOf,
  type SnapshotWrite,
  type StateStore,
  syncPaths,
  UndoLog
} from '../../../storage/state/index.ts'

const INTERVAL_MAX = 1000
/** A short history gets this many checkpoints, so that most of its ledgers have one before them. */
const PER_HISTORY = 4
const COUNT_MAX = 32
/** The undo log takes this share of `historystate` beside the checkpoints. */
const UNDO_SHARE = 1 / 4
const DRAFT = 'draft'
/** Checkpoints take at most 1 % of the time. */
const REST = { factor: 99 }
const ENTRY_BYTES = 4096
/** Checkpoints are a convenience, and must leave this much of the disk to ledgers and state. */
const FREE_BYTES_MIN = 1024 ** 3
/** Peers that copy the state take precedence. */
const COPIER = { name: 'checkpoint', isMember: false }

export interface CheckpointsOptions {
  config: Pick<NodeConfig, 'dir' | 'history' | 'historyStateBytes'>
  ledgers: Pick<LedgerStore, 'first'>
  state: Pick<StateStore, 'reader' | 'beforeSnapshotWrite'>
  runner?: Pick<ContractRunner, 'needsCoordinatedRestart'>
  chain?: { readonly agreed: ConsensusConfig }
  log: Logger
  signal: AbortSignal
}

export class Checkpoints {
  readonly #options: CheckpointsOptions
  readonly #budget: number
  readonly #interval: number
  readonly #undo: UndoLog
  /** The last ledger that ran on each state, from the one that the snapshot's files hold on. */
  readonly #lastSeqs = new Map<Hash, number>()
  #nextSeq = 1
  #nextMs = 0
  #period: number | null = null
  /**
   * True while a checkpoint at a server restart is still wanted. A replay of an adapted server can begin only at a
   * ledger where all nodes restart it, so one such checkpoint follows each regular one.
   */
  #lacksStart = true
  #writing: Promise<void> | null = null
  #problem: string | null = null

  constructor(options: CheckpointsOptions) {
    this.#options = options
    const { history, historyStateBytes = 0 } = options.config
    // A duration holds the fewest ledgers while the network is idle.
    const spanMs = durationMs(history) ?? Number.POSITIVE_INFINITY
    const kept = Math.max(typeof history === 'number' ? history : spanMs / QUIET_ROUNDTIME_MS, KEPT_FOR_OTHERS)
    this.#budget = historyStateBytes
    this.#interval = Math.min(INTERVAL_MAX, Math.floor(kept / PER_HISTORY))
    this.#undo = new UndoLog(options.config.dir, UNDO_SHARE * historyStateBytes)
    if (historyStateBytes > 0) options.state.beforeSnapshotWrite((write) => this.#saveUndo(write))
  }

  /** The executor calls this when the committed state is the one that this ledger builds on. */
  executing({ seq, timeMs, result }: LedgerHeader): void {
    const { log, signal, runner, chain } = this.#options
    if (this.#budget > 0) this.#lastSeqs.set(result.stateRoot, seq)
    const period = periodOf(timeMs, lifetimeOf(chain?.agreed, 'http'))
    const isStart = runner?.needsCoordinatedRestart === true && this.#period !== null && this.#period !== period
    this.#period = period
    const isDue = seq >= this.#nextSeq || (isStart && this.#lacksStart)
    if (!isDue || this.#budget === 0 || this.#writing !== null || performance.now() < this.#nextMs) return
    this.#lacksStart = !isStart
    const startMs = performance.now()
    this.#nextSeq = seq + this.#interval
    this.#writing = this.#add(seq, result.stateRoot, isStart)
      .catch(({ message }: Error) => {
        if (message !== this.#problem && !signal.aborted) log.info(`no checkpoint is kept for replays: ${message}`)
        this.#problem = message
      })
      .finally(() => {
        const endMs = performance.now()
        this.#nextMs = endMs + restAfter(endMs - startMs, REST)
        this.#writing = null
      })
  }

  /** Resolves when no copy is being written. */
  async idle(): Promise<void> {
    await this.#writing
  }

  /** Removes the checkpoints of pruned ledgers, from which no replay can start, and a draft that a crash has left. */
  async removePruned(): Promise<void> {
    const { config, ledgers } = this.#options
    const pruned = (await listCheckpoints(config.dir)).filter(({ seq }) => seq < ledgers.first())
    for (const { path } of pruned) await removeAll(path)
    await this.#undo.removeBefore(ledgers.first())
    if (this.#writing !== null) return
    // No copy may begin in the draft while it is removed.
    const removing = removeAll(join(checkpointsDir(config.dir), DRAFT))
    this.#writing = removing
      .catch(() => {})
      .finally(() => {
        this.#writing = null
      })
    await removing
  }

  async #saveUndo(write: SnapshotWrite): Promise<void> {
    const { config, ledgers, log } = this.#options
    const seq = this.#lastSeqs.get(rootOf(write.from))
    for (const root of this.#lastSeqs.keys()) if (root !== rootOf(write.to)) this.#lastSeqs.delete(root)
    try {
      if (measureDisk(config.dir).freeBytes < FREE_BYTES_MIN) throw new Error('the disk is nearly full')
      await this.#undo.add(write, seq)
      await this.#undo.removeBefore(ledgers.first())
    } catch (error) {
      log.debug({ err: error }, 'the undo log for replays begins anew')
      await this.#undo.removeBefore(Number.POSITIVE_INFINITY).catch(() => {})
    }
  }

  async #add(seq: number, root: Hash, isStart: boolean): Promise<void> {
    const { config, ledgers, state } = this.#options
    const { tree } = state.reader
    const bytes = measure(tree, this.#budget)
    // Half of the budget is the limit, so that the oldest checkpoint never has to make room.
    const fits = bytes <= this.#budget / 2
    // An empty read pins the root. That must happen before the next commit, which then saves the blocks that it
    // overwrites.
    if (fits && root !== EMPTY_ROOT) await state.reader.readChunks(root, [], COPIER)
    const kept: Checkpoint[] = []
    for (const old of await listCheckpoints(config.dir)) {
      if (old.seq >= ledgers.first() && old.seq < seq) kept.push(old)
      else await removeAll(old.path)
    }
    const dueSeq = (kept.at(-1)?.seq ?? Number.NEGATIVE_INFINITY) + this.#interval
    if (seq < dueSeq && !isStart) {
      this.#nextSeq = dueSeq
      return
    }
    if (!fits) throw new Error(`the state exceeds half of \`historystate\`, which is ${formatBytes(this.#budget)}`)
    if (measureDisk(config.dir).freeBytes < FREE_BYTES_MIN + bytes) throw new Error('the disk is nearly full')
    const added = checkpointAt(config.dir, seq, bytes)
    for (const { path } of findSurplus(kept, added, this.#budget)) await removeAll(path)
    await this.#write(added.path, root, tree, kept.length === 0)
    this.#problem = null
  }

  /** @param isFirst only the first checkpoint is synced, because a replay can reach the others from it */
  async #write(target: string, root: Hash, tree: DirNode, isFirst: boolean): Promise<void> {
    const { config, signal } = this.#options
    const draft = join(checkpointsDir(config.dir), DRAFT)
    const written = new Set<string>()
    const writeDir = async (dir: DirNode, at: string): Promise<void> => {
      await makeDirs(join(draft, at))
      for (const [name, node] of dir.children) {
        signal.throwIfAborted()
        const path = join(at, name)
        const file = join(draft, path)
        if (isFirst) written.add(draft).add(file)
        if (node.kind === 'dir') await writeDir(node, path)
        else if (node.kind === 'link') await symlink(node.target, file)
        else {
          const mode = node.executable ? EXECUTABLE_MODE : FILE_MODE
          await writeFile(file, this.#readBlocks(root, path, node), { mode, signal })
        }
      }
    }
    try {
      await removeAll(draft)
      await writeDir(tree, '')
      await syncPaths(draft, written)
      await rename(draft, target)
    } finally {
      await removeAll(draft)
    }
  }

  async *#readBlocks(root: Hash, path: string, file: FileNode): AsyncGenerator<Uint8Array> {
    for (let index = 0; index < blockCount(file.size); index++) {
      const want = { path, level: 0, index, hash: blockHash(file, index), bytes: blockLength(file.size, index) }
      const [block] = await this.#options.state.reader.readChunks(root, [want], COPIER)
      if (block === undefined) throw new Error('the state changed faster than it could be copied')
      yield block
    }
  }
}

/** Picks the checkpoints that make room for `added`. The oldest goes last, and the gaps grow with age. */
export function findSurplus(kept: readonly Checkpoint[], added: Checkpoint, budget: number): Checkpoint[] {
  const left = [...kept, added]
  const surplus: Checkpoint[] = []
  while (left.length > COUNT_MAX || left.reduce((sum, { bytes }) => sum + bytes, 0) > budget) {
    const gaps = left
      .slice(1, -1)
      .map(({ seq }, index) => (left[index + 2]!.seq - left[index]!.seq) / (added.seq - seq))
    surplus.push(...left.splice(gaps.indexOf(Math.min(...gaps)) + 1, 1))
  }
  return surplus
}

/** Returns the disk space of a tree. Counting stops beyond `max`, so a large state costs no time. */
function measure(dir: DirNode, max: number): number {
  let bytes = 0
  for (const node of dir.children.values()) {
    bytes += Math.max(1, node.kind === 'file' ? Math.ceil(node.size / ENTRY_BYTES) : 0) * ENTRY_BYTES
    if (node.kind === 'dir') bytes += measure(node, max - bytes)
    if (bytes > max) break
  }
  return bytes
}
