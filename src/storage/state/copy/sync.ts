/**
 * State transfer: copies an agreed state from peers, for a node that joins, lags far behind or has diverged.
 *
 * 1. Fetch the target's Merkle tree (target-tree.ts), and compare it with the snapshot.
 * 2. Obtain each differing block, from this node's disk if possible and otherwise from peers. Blocks of large changes
 * go into staged files, which are later renamed into place. All others go into the pack, an append-only file.
 * 3. Commit the result atomically through the store's journal.
 *
 * Only the root is trusted, and every chunk is verified against it. Neither the snapshot nor the state directory gets
 * fetched data before step 3. The pack and the staged files survive an interruption, so a later copy resumes.
 */

import fs from 'node:fs'
import path from 'node:path'
import type { Logger } from 'pino'
import type { Hash } from '../../../base/model/index.ts'
import { LOG_EVENT } from '../../../base/util/log-events.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import { StateError, toStateError } from '../disk/errors.ts'
import { DEFAULT_LIMITS, type StateLimits } from '../disk/limits.ts'
import { ChunkPack } from '../snapshot/pack.ts'
import { type StagedFile, StagingArea } from '../snapshot/staging.ts'
import type { StateStore } from '../store.ts'
import { type BlockReader, type Change, changedBlocks, largeChanges, planChanges } from '../tree/changes.ts'
import { type ChunkWant, isChunk } from '../tree/chunks.ts'
import { blockHash, blockLength, type DirNode, type FileNode, findNode } from '../tree/tree.ts'
import { type FetchChunks, type Fetched, type FetchMany, fetchAll } from './fetcher.ts'
import { LocalBlocks } from './local-blocks.ts'
import { fetchTree } from './target-tree.ts'

/** The progress of a copy, for the log, `status` and progress bars. */
export type SyncProgress = typeof NO_PROGRESS

const NO_PROGRESS = {
  /** `tree` finds out what differs, `content` fetches it, and `applying` installs it. */
  phase: 'tree' as 'tree' | 'content' | 'applying' | 'done',
  /** Bytes of content that have to be put in place, known from phase 'content' on. */
  totalBytes: 0,
  /** The bytes that are in place: localBytes + resumedBytes + fetchedContentBytes. */
  doneBytes: 0,
  /** The bytes that were found on this node, at another path or in another state. */
  localBytes: 0,
  /** The bytes that an interrupted copy had fetched. */
  resumedBytes: 0,
  /** Files that are new or differ, known from phase 'content' on. */
  totalFiles: 0,
  /** What this call has fetched, including listings and hash lists. */
  fetchedBytes: 0,
  fetchedChunks: 0,
  /** The number of peers that have sent correct chunks. */
  sources: 0,
  /** The number of peers that have sent wrong data. */
  badSources: 0,
  /** Since the copy began. */
  elapsedMs: 0
}

export interface SyncOptions {
  store: StateStore
  /** The root to copy. The caller has verified that the network agreed on it. */
  target: Hash
  fetchChunks: FetchChunks
  /** Called for each wrong answer; do not ask that source again. */
  onBadSource: (source: string, error: StateError) => void
  /** Called at most every 100 ms, and whenever the phase changes. */
  onProgress?: (progress: SyncProgress) => void
  log: Logger
  signal?: AbortSignal
  limits?: Partial<StateLimits>
  /** The maximum number of concurrent requests. The default is 3. */
  parallel?: number
  /** The timeout for one answer. The default is 30 s. */
  timeoutMs?: number
  /** How many times one chunk is requested before the copy fails. The default is 8. */
  attempts?: number
  /** How many local blocks are indexed by hash. The default is 262,144, which covers up to 16 GiB. */
  indexedBlocks?: number
}

/** Leftovers of abandoned copies are deleted above this size. */
const LEFT_BYTES_MAX = 4 * 1024 ** 3
const PROGRESS_INTERVAL_MS = 100
/** Up to this many repeated blocks are fetched only once. */
const REPEATED_MAX = 256 * 1024

/**
 * Copies the state `target` from peers, commits it atomically, and makes the state directory equal to it. Only missing
 * chunks are fetched, and each is verified. Fetched data stays on disk, so a later call can resume, even for a newer
 * root. Throws StateError 'unavailable', 'limit' or 'disk-full', or the reason of an aborted `signal`.
 */
export async function syncState(options: SyncOptions): Promise<SyncProgress> {
  const { store, target, log } = options
  const signal = options.signal ?? new AbortController().signal
  try {
    const trees = await store.localTrees()
    const packFile = path.join(store.metaDir, 'fetched', 'chunks')
    fs.mkdirSync(path.dirname(packFile), { recursive: true })
    if ((fs.statSync(packFile, { throwIfNoEntry: false })?.size ?? 0) > LEFT_BYTES_MAX) fs.rmSync(packFile)
    const pack = await ChunkPack.open(packFile)
    let copy: Copy | undefined
    try {
      const staging = await StagingArea.open(store.metaDir, signal)
      const dirs = { snapshot: store.snapshotDir, state: store.stateDir, staged: staging.dir }
      const local = new LocalBlocks(dirs, { ...trees, staged: staging.found }, options.indexedBlocks)
      copy = new Copy(options, { pack, staging, local, ...trees, signal })
      await copy.run(target)
    } catch (error) {
      // Leftovers from copies of other states may take the space that the next attempt needs.
      if (toStateError(error, 'copying the state').code === 'disk-full') await copy?.trim(0)
      throw error
    } finally {
      pack.close()
      await copy?.close()
    }
    fs.rmSync(path.join(store.metaDir, 'fetched'), { recursive: true, force: true })
    copy.report('done')
    log.info({ event: LOG_EVENT.stateCopied, root: target, ...copy.progress }, 'the state was copied from peers')
    return copy.progress
  } catch (error) {
    if (signal.aborted) throw signal.reason
    throw toStateError(error, 'copying the state')
  }
}

/** Deletes what unfinished copies have fetched. No copy may be running. */
export function dropFetched(store: Pick<StateStore, 'metaDir'>): Promise<void> {
  return removeTree(path.join(store.metaDir, 'fetched'), store.metaDir)
}

interface Parts {
  pack: ChunkPack
  staging: StagingArea
  local: LocalBlocks
  snapshot: DirNode
  /** What the state directory holds, or undefined if that is not a valid state. */
  state: DirNode | undefined
  signal: AbortSignal
}

/** A block that is needed, and where it goes: into a staged file, or into the pack. */
interface Need {
  want: ChunkWant
  file: StagedFile | undefined
}

class Copy {
  readonly progress = { ...NO_PROGRESS }
  readonly #options: SyncOptions
  readonly #parts: Parts
  readonly #sources = new Set<string>()
  readonly #badSources = new Set<string>()
  readonly #staged = new Map<string, StagedFile>()
  readonly #startMs = performance.now()
  #reportedMs = 0
  #fetchedContentBytes = 0

  constructor(options: SyncOptions, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  async run(root: Hash): Promise<void> {
    const { store } = this.#options
    const { pack, local, snapshot, staging } = this.#parts
    this.report('tree')
    const limits = { ...DEFAULT_LIMITS, ...this.#options.limits }
    const fetch: FetchMany = (next, accept) => this.#fetchAll(next, accept)
    const tree = await fetchTree({ root, limits, known: local, cache: pack, fetch })
    const changes = await planChanges(snapshot, tree)
    await this.#plan(changes)
    this.report('content')
    await this.#getBlocks(changes)
    this.report('applying')
    await staging.finish([...this.#staged.values()])
    const staged = new Map([...this.#staged].map(([at, file]) => [at, `fetched/${file.name}`]))
    const readBlock: BlockReader = (at, node, index) => this.#readBlock(at, node, index)
    const duplicates = new Map<string, string>()
    for (const [at, { duplicate }] of this.#staged)
      if (duplicate !== undefined) duplicates.set(at, `fetched/${duplicate}`)
    await store.install(tree, { from: snapshot, changes, staged, duplicates, readBlock })
  }

  /** Deletes the leftovers of other copies beyond this size. */
  async trim(bytes: number): Promise<void> {
    const keep = new Set([...this.#staged.values()].map(({ name }) => name))
    await this.#parts.staging.trim(keep, bytes)
  }

  async close(): Promise<void> {
    this.#parts.local.close()
    await this.#parts.staging.close()
  }

  report(phase: SyncProgress['phase']): void {
    this.progress.phase = phase
    this.#emitProgress(true)
  }

  #emitProgress(now: boolean): void {
    const nowMs = performance.now()
    if (!now && nowMs - this.#reportedMs < PROGRESS_INTERVAL_MS) return
    this.#reportedMs = nowMs
    const { localBytes, resumedBytes, totalBytes } = this.progress
    this.progress.doneBytes = Math.min(totalBytes, localBytes + resumedBytes + this.#fetchedContentBytes)
    this.progress.elapsedMs = Math.round(nowMs - this.#startMs)
    this.#options.onProgress?.({ ...this.progress })
  }

  /** Large changes become staged files, which then only have to be moved into place. */
  async #plan(changes: Change[]): Promise<void> {
    const { staging, state } = this.#parts
    for (const change of largeChanges(changes)) {
      const needsDuplicate = state !== undefined && findNode(state, change.path) === undefined
      const file = staging.claim(change.path, change.node, needsDuplicate)
      this.#staged.set(change.path, file)
      this.progress.resumedBytes += file.foundBytes
    }
    this.progress.totalBytes = this.progress.resumedBytes
    await this.trim(LEFT_BYTES_MAX)
    for (const need of this.#needs(changes)) this.progress.totalBytes += need.want.bytes
    for (const change of changes) if (change.kind === 'file') this.progress.totalFiles++
  }

  /** Every block that has to be written. */
  *#needs(changes: readonly Change[]): Generator<Need> {
    for (const change of changes) {
      if (change.kind !== 'file') continue
      const { path: at, node } = change
      const file = this.#staged.get(at)
      const base = file === undefined ? change.base : file.found
      for (const index of changedBlocks(node, base)) yield { want: wantOf(at, node, index), file }
    }
  }

  /** Fetches the missing blocks. Local blocks are copied into staged files, or read later for the journal. */
  async #getBlocks(changes: readonly Change[]): Promise<void> {
    const seen = new Set<Hash>()
    const repeated: Need[] = []
    const fetch = (wants: AsyncGenerator<ChunkWant, undefined>): Promise<void> =>
      this.#fetchAll(
        async () => (await wants.next()).value,
        (fetched) => this.#store(fetched)
      )
    const first = this.#missing(this.#needs(changes), (need) => {
      const { hash } = need.want
      const isDeferred = seen.has(hash) && repeated.length < REPEATED_MAX
      if (isDeferred) repeated.push(need)
      else if (seen.size < REPEATED_MAX) seen.add(hash)
      return isDeferred
    })
    await fetch(first)
    // Repeated blocks are now available locally, unless the index was full.
    this.#parts.local.refresh()
    await fetch(this.#missing(repeated, () => false))
  }

  async *#missing(
    needs: Iterable<Need>,
    isDeferred: (need: Need) => boolean
  ): AsyncGenerator<ChunkWant, undefined, undefined> {
    for (const need of needs) {
      this.#parts.signal.throwIfAborted()
      if ((await this.#useLocalBlock(need)) || isDeferred(need)) continue
      yield need.want
    }
    return undefined
  }

  /** Returns true if the block is available locally, and copies it into its staged file, if any. */
  async #useLocalBlock({ want, file }: Need): Promise<boolean> {
    const { pack, local, staging } = this.#parts
    const inPack = pack.has(want.hash) ? await pack.get(want) : undefined
    if (file === undefined && inPack !== undefined) return this.#countLocal(want, true)
    const block = inPack === undefined ? await local.read(want) : { bytes: inPack, isStaged: true }
    if (block === undefined || block.bytes.length !== want.bytes) return false
    if (file !== undefined) await staging.write(file, want.index, [block.bytes])
    else if (block.isStaged) await pack.put(want.hash, block.bytes)
    return this.#countLocal(want, block.isStaged)
  }

  #countLocal(want: ChunkWant, isResumed: boolean): true {
    if (isResumed) this.progress.resumedBytes += want.bytes
    else this.progress.localBytes += want.bytes
    this.#emitProgress(false)
    return true
  }

  async #store(fetched: Fetched[]): Promise<void> {
    const { pack, staging, local } = this.#parts
    for (let i = 0; i < fetched.length;) {
      const { want, bytes } = fetched[i]!
      const file = this.#staged.get(want.path)
      const run = [bytes]
      if (file === undefined) await pack.put(want.hash, bytes)
      else {
        while (isNext(want, fetched[i + run.length]?.want, run.length)) run.push(fetched[i + run.length]!.bytes)
        await staging.write(file, want.index, run)
        for (let at = 0; at < run.length; at++) {
          local.add(fetched[i + at]!.want.hash, file.name, file.node, want.index + at)
        }
      }
      for (const block of run) this.#fetchedContentBytes += block.length
      i += run.length
    }
    this.#emitProgress(false)
  }

  /** Reads a block for the journal, from the pack or from a local file. */
  async #readBlock(at: string, node: FileNode, index: number): Promise<Uint8Array> {
    const want = wantOf(at, node, index)
    const bytes = (await this.#parts.pack.get(want)) ?? (await this.#parts.local.read(want))?.bytes
    if (bytes !== undefined && isChunk(want, bytes)) return bytes
    throw new StateError('unavailable', `a block of ${JSON.stringify(at)} that was here is no longer good: copy again`)
  }

  #fetchAll(next: () => Promise<ChunkWant | undefined>, accept: (fetched: Fetched[]) => Promise<void>): Promise<void> {
    const { fetchChunks, parallel = 3, timeoutMs = 30_000, attempts = 8 } = this.#options
    const { progress } = this
    const options = {
      fetchChunks,
      parallel,
      timeoutMs,
      attempts,
      signal: this.#parts.signal,
      onBadSource: (source: string, error: StateError) => {
        progress.badSources = this.#badSources.add(source).size
        this.#options.onBadSource(source, error)
      },
      onGoodSource: (source: string) => {
        progress.sources = this.#sources.add(source).size
      }
    }
    return fetchAll(options, next, (fetched) => {
      progress.fetchedChunks += fetched.length
      for (const { bytes } of fetched) progress.fetchedBytes += bytes.length
      return accept(fetched)
    })
  }
}

function wantOf(at: string, node: FileNode, index: number): ChunkWant {
  return { path: at, level: 0, index, hash: blockHash(node, index), bytes: blockLength(node.size, index) }
}

/** True when `next` is the block of the same file that comes `distance` after `want`. */
function isNext(want: ChunkWant, next: ChunkWant | undefined, distance: number): boolean {
  return next !== undefined && next.path === want.path && next.index === want.index + distance
}
