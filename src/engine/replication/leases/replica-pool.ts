/**
 * Manages the replicas on which reads run. A replica is a private copy of the agreed state, which reads need because
 * the executor keeps changing the state directory itself.
 *
 * Replicas are updated lazily: only when a read needs a newer state, and no read is running on that replica. Ledgers
 * therefore never wait for a read, and cost nothing here while nobody reads. The pool grows when reads have waited as
 * long as a new copy would take. It shrinks when replicas are idle or the disk runs short. While the first copy of a
 * large state is being made, reads borrow the store's snapshot (`SnapshotLender`).
 */

import type { Logger } from 'pino'
import type { Signal } from '../../../base/util/light-signal.ts'
import { pause } from '../../../base/util/pause.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import {
  costOfCopy,
  isStateError,
  Replica,
  removeReplicas,
  roomForReplicas,
  StateError,
  type StateStore
} from '../../../storage/state/index.ts'
import type { Lease, Position, StateReaders, StateVersion } from '../../api/data.ts'
import type { AgreedState } from '../execution/agreed-state.ts'
import { SnapshotLender } from './snapshot-lender.ts'

/** A read waits at least this long for a replica in use before another is made. */
const GROW_AFTER_MS = 25
/** A large state takes longer to copy than a read may wait, and the snapshot is lent only once a copy has begun. */
const GROW_AFTER_MS_MAX = 5000
/** The wait for a replica in use must leave a slow program the time to start on a new one. */
const START_MS_MAX = 1000
/** The same while no program starts. Slow reads would otherwise hold up all others after each write, again and again. */
const SLOW_READ_MS = 250
/** An update that a commit has overtaken waits this long for the executor to name the new state. */
const OVERTAKEN_PAUSE_MS = 10
/** No replica is made for this long after a failure. */
const RETRY_MS = 10_000
const IDLE_MS = 10 * 60_000
/** A replica that took long to make is kept for this many times as long. */
const IDLE_PER_BUILD = 1000
const SWEEP_MS = 1000
/** A smaller state is copied in less time than its program takes to start a second time. */
const LARGE_STATE_BYTES = 16 * 1024 * 1024

export interface ReplicaPoolOptions extends Omit<StateReaders, 'onAdvance' | 'closeStale' | 'stop'> {
  state: StateStore
  agreedState: Pick<AgreedState, 'current' | 'onChange'>
  log: Logger
}

interface Entry {
  replica: Replica
  /** Null while the files are no agreed state. */
  version: StateVersion | null
  isUpdating: boolean
  /** True until the first update has ended. */
  isNew: boolean
  leases: number
  /** How many of the leases are long ones. */
  longLeases: number
  usedAtMs: number
}

interface Waiter {
  needed: Position
  isLong: boolean
  sinceMs: number
  settle(result: Lease | Error): void
}

export class ReplicaPool {
  readonly #options: ReplicaPoolOptions
  readonly #entries = new Set<Entry>()
  readonly #waiters = new Set<Waiter>()
  readonly #tasks = new Set<Promise<void>>()
  readonly #stopping = new AbortController()
  readonly #oldReplicasRemoved: Promise<void>
  readonly #snapshot: SnapshotLender
  #made = 0
  #staleCheckMs = 0
  /** How long the last replica took to make. */
  #buildMs = 0
  #failure: { error: StateError; untilMs: number } | null = null
  #growTimer: NodeJS.Timeout | undefined
  #sweepTimer: NodeJS.Timeout | undefined

  constructor(options: ReplicaPoolOptions) {
    this.#options = options
    this.#snapshot = new SnapshotLender(options.state, options.beforeRemoval, () => this.#serve())
    this.#oldReplicasRemoved = this.#track(
      Promise.resolve(options.orphansEnded).finally(() => removeReplicas(options.state))
    )
    options.agreedState.onChange = () => this.#serve()
  }

  /**
   * Waits for a replica at `needed` or beyond. Rejects with the signal's reason, or with a StateError.
   *
   * @param isLong the holder may take minutes and cannot start over. It never gets the snapshot, and its replica does
   *   not count against `replicasMax`, so that reads need not wait for it.
   */
  lease(needed: Position, signal: Signal, isLong = false): Promise<Lease> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      const onAbort = (): void => waiter.settle(signal.reason as Error)
      const waiter: Waiter = {
        needed,
        isLong,
        sinceMs: performance.now(),
        settle: (result) => {
          this.#waiters.delete(waiter)
          signal.removeEventListener('abort', onAbort)
          if (result instanceof Error) reject(result)
          else resolve(result)
        }
      }
      signal.addEventListener('abort', onAbort)
      this.#waiters.add(waiter)
      this.#serve()
    })
  }

  /** Removes the replicas of an earlier state that nobody has used since the last call. They hold what was deleted since. */
  removeStale(): void {
    const root = this.#options.agreedState.current?.root
    for (const entry of this.#entries) {
      if (isIdle(entry) && entry.version?.root !== root && entry.usedAtMs < this.#staleCheckMs) this.#remove(entry)
    }
    this.#staleCheckMs = performance.now()
  }

  /** No lease may be held or awaited. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    clearTimeout(this.#growTimer)
    clearInterval(this.#sweepTimer)
    await Promise.all(this.#tasks)
    for (const entry of this.#entries) this.#remove(entry)
    void this.#track(this.#snapshot.rest())
    await Promise.all(this.#tasks)
  }

  #serve(): void {
    const { agreedState, isWritable } = this.#options
    const { current } = agreedState
    if (current === null || this.#waiters.size === 0) return
    for (const entry of this.#entries) if (entry.replica.mayBeDamaged && isIdle(entry)) this.#remove(entry)
    const entries = [...this.#entries].filter(({ replica }) => !replica.mayBeDamaged)
    for (const entry of entries) {
      // The config counts too, because patch.cfg lies beside the replica.
      if (entry.version?.root === current.root && entry.version.configHash === current.configHash)
        entry.version = current
    }
    let unserved: Waiter | undefined
    for (const waiter of this.#waiters) {
      const fits = ({ version, leases }: Entry) => reaches(version, waiter.needed) && !(isWritable && leases > 0)
      const entry = entries.find(fits)
      if (entry !== undefined) waiter.settle(this.#lend(entry, waiter))
      else if (reaches(current, waiter.needed)) unserved ??= waiter
    }
    if (unserved === undefined) return
    const updating = entries.filter((entry) => entry.isUpdating)
    // An update is soon over, but a first copy may take minutes.
    if (updating.some((entry) => !entry.isNew)) return
    const idle = entries.find(isIdle)
    if (idle !== undefined) return void this.#track(this.#update(idle))
    if (updating.length === 0) this.#grow(unserved)
    if (this.#isFirstCopyLong) this.#lendSnapshot(current)
  }

  get #isFirstCopyLong(): boolean {
    const isCopying = [...this.#entries].some(({ isNew }) => isNew)
    return isCopying && costOfCopy(this.#options.state) >= LARGE_STATE_BYTES
  }

  #lendSnapshot(current: StateVersion): void {
    if (this.#options.isWritable) return
    for (const waiter of this.#waiters) {
      const lease = !waiter.isLong && reaches(current, waiter.needed) ? this.#snapshot.lend(current) : null
      if (lease !== null) waiter.settle(Object.assign(lease, { oldCopiesRemoved: this.#oldReplicasRemoved }))
    }
  }

  #lend(entry: Entry, { isLong }: Waiter): Lease {
    entry.leases++
    if (isLong) entry.longLeases++
    const release = async (): Promise<boolean> => {
      const isUnchanged = await entry.replica.isUnchanged().catch(() => {
        this.#remove(entry)
        return false
      })
      if (!isUnchanged) entry.version = null
      entry.leases--
      if (isLong) entry.longLeases--
      entry.usedAtMs = performance.now()
      this.#serve()
      return isUnchanged
    }
    return { stateDir: entry.replica.stateDir, version: entry.version as StateVersion, release }
  }

  /** Adds a replica once waiting has taken as long as making one would, with its program. */
  #grow({ sinceMs }: Waiter): void {
    const { state, replicasMax, isWritable, log } = this.#options
    const nowMs = performance.now()
    const isFirst = this.#entries.size === 0
    if (this.#failure !== null && nowMs < this.#failure.untilMs) {
      if (isFirst) for (const waiter of this.#waiters) waiter.settle(this.#failure.error)
      return
    }
    if ([...this.#entries].filter(({ longLeases }) => longLeases === 0).length >= replicasMax) return
    // A warm-up holds its replica for a whole start. Without a sandbox, only further replicas let reads run side by side.
    const mostMs = this.#options.isStarting() ? START_MS_MAX : SLOW_READ_MS
    const startMs = isWritable ? 0 : Math.min(2 * this.#options.startMs(), mostMs)
    const restMs = sinceMs + Math.max(GROW_AFTER_MS, Math.min(this.#buildMs + startMs, GROW_AFTER_MS_MAX)) - nowMs
    if (!isFirst && restMs > 0) {
      clearTimeout(this.#growTimer)
      this.#growTimer = setTimeout(() => this.#serve(), Math.min(restMs, SLOW_READ_MS))
      return
    }
    const replica = new Replica(state, { name: String(++this.#made), isWritable, log })
    const entry = { replica, version: null, isUpdating: false, isNew: true, leases: 0, longLeases: 0, usedAtMs: nowMs }
    this.#entries.add(entry)
    this.#sweepTimer ??= setInterval(() => void this.#track(this.#sweep()), SWEEP_MS).unref()
    void this.#track(this.#update(entry))
  }

  async #update(entry: Entry): Promise<void> {
    const { agreedState } = this.#options
    const { signal } = this.#stopping
    entry.isUpdating = true
    entry.version = null
    try {
      await this.#oldReplicasRemoved
      const target = agreedState.current as StateVersion
      const startMs = performance.now()
      const isComplete = await entry.replica.update(target.tree, signal)
      if (entry.isNew) this.#buildMs = performance.now() - startMs
      entry.isNew = false
      if (isComplete) entry.version = target
      else if (agreedState.current === target) await pause(OVERTAKEN_PAUSE_MS, signal)
    } catch (error) {
      if (!signal.aborted) this.#noteFailure(error)
      this.#remove(entry)
    }
    entry.isUpdating = false
    entry.usedAtMs = performance.now()
    this.#serve()
  }

  #noteFailure(cause: unknown): void {
    this.#options.log.warn(messageOf(cause))
    const why = isStateError(cause, 'disk-full') ? 'has too little disk space' : 'could not copy its state'
    const error = new StateError('unavailable', `this node ${why} for reads: ask another node`)
    this.#failure = { error, untilMs: performance.now() + RETRY_MS }
  }

  /** Removes the replicas that nobody needs, and all replicas when the ledgers need their space. */
  async #sweep(): Promise<void> {
    if (!this.#isFirstCopyLong) void this.#track(this.#snapshot.rest())
    if (this.#entries.size === 0) return
    void this.#track(this.#options.onSweep())
    const isTight = roomForReplicas(this.#options.state) < 0
    const unusedSinceMs = performance.now() - Math.max(IDLE_MS, IDLE_PER_BUILD * this.#buildMs)
    for (const entry of this.#entries) {
      // A replica in use gets no further reads, and its next update fails for lack of room.
      if (isTight) entry.version = null
      if (isIdle(entry) && (isTight || entry.replica.mayBeDamaged || entry.usedAtMs < unusedSinceMs))
        this.#remove(entry)
    }
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry)
    void this.#track(this.#options.beforeRemoval(entry.replica.stateDir).then(() => entry.replica.remove()))
  }

  /** Lets `stop` wait for work in the background, whose failure must not end the node. */
  #track(work: Promise<void>): Promise<void> {
    const task = work
      .catch((error: unknown) => this.#options.log.warn(`replicas of the state were not removed: ${messageOf(error)}`))
      .finally(() => this.#tasks.delete(task))
    this.#tasks.add(task)
    return task
  }
}

function isIdle({ leases, isUpdating }: Entry): boolean {
  return leases === 0 && !isUpdating
}

function reaches(position: Position | null, needed: Position): boolean {
  return position !== null && position.seq >= needed.seq && position.timeMs >= needed.timeMs
}
