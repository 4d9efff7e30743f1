/**
 * The executor's means of getting back to an agreed state, from the cheapest to the most expensive:
 * - Undo what somebody else has done to the state directory since the last execution.
 * - Roll the state directory back to the snapshot, which is the local copy of the last committed state.
 * - Verify the blocks of either copy against their hashes, and repair a damaged copy from the other.
 * - Copy a recent agreed state from peers. The target is always a root that a stored ledger names.
 */

import type { Logger } from 'pino'
import type { Hash, Ledger } from '../../../base/model/index.ts'
import { pause, restAfter } from '../../../base/util/pause.ts'
import { isDiskFull, messageOf } from '../../../base/util/thrown.ts'
import type { Network } from '../../../network/index.ts'
import { type LedgerStore, orNull, readToExecute } from '../../../storage/ledger/index.ts'
import {
  dropFetched,
  INTERFERENCE,
  isInterference,
  isStateError,
  type StateStore,
  type SyncProgress,
  type Verifier
} from '../../../storage/state/index.ts'
import { USUAL_BACKLOG } from '../../api/status.ts'
import { copyState } from '../fetch/state-copy.ts'
import { findRoots } from '../fetch/state-sources.ts'
import type { Backlog } from './backlog.ts'
import { POLICY } from './catch-up-policy.ts'

/** A copy is retried with a newer ledger when peers could not keep the state long enough. */
const COPY_TRIES = 5
const POLL_MS = 25
/** Just after a join, it is normal that no peer offers the state yet. The log warns only if that lasts this long. */
const UNAVAILABLE_GRACE_MS = 10_000
/** No state is copied for this long after a state that the file system could not hold. */
const NOT_KEPT_PAUSE_MS = 30_000
/** Peers whose state is older than this many ledgers are behind themselves. */
const LEDGERS_BACK_MAX = 64
/** After a full read, none follows for this multiple of its time. A contract may cause differing results in every ledger. */
const REREAD_REST = { factor: 9 }
const REREAD_BLOCKS = 1024

export interface StateRepairOptions {
  ledgers: LedgerStore
  state: StateStore
  network: Network
  log: Logger
  signal: AbortSignal
}

export class StateRepair {
  /** The copy under way or the last copy, with the time of its last progress in ms since the epoch. */
  copy: { progress: SyncProgress; atMs: number; running: boolean } | null = null
  /** Why the last copy failed; null when it succeeded. */
  copyFailure: Error | null = null
  /** The file whose damage this node could not repair from its other copy, until a copy from peers succeeds. */
  lostFile: string | null = null
  /** The last pass over the state directory. It is not whole if a file could not be read. */
  lastPass: { endMs: number; isWhole: boolean } | null = null
  /** True while nothing is executed because something else keeps changing the state directory. */
  isDisturbed = false
  readonly #options: StateRepairOptions
  /** How far the running copy was when it began to fetch content, and when, by performance.now(). */
  #content: { doneBytes: number; sinceMs: number } | null = null
  #isDamaged = false
  #isRewritten = false
  #nextCopyMs = 0
  /** Since when copies have failed, and the last cause that was logged. */
  #failing: { sinceMs: number; logged?: string } | null = null
  #nextRereadMs = 0
  /** The last pass that has met an error. Each pass logs only its first. */
  #failedPass: Verifier | null = null
  /** The number of consecutive ledgers that this node has settled without being behind. */
  #caughtUpFor = 0

  constructor(options: StateRepairOptions) {
    this.#options = options
  }

  /** True when the snapshot is damaged too, and nothing can be executed before a copy. */
  get isDamaged(): boolean {
    return this.#isDamaged
  }

  /** What the running copy still needs at its speed so far. It is 0 once all has arrived, and null before anything has. */
  get copyLeftMs(): number | null {
    if (!this.copy?.running || this.#content === null) return null
    const { phase, totalBytes, doneBytes } = this.copy.progress
    if (phase !== 'content') return 0
    const bytesPerMs = (doneBytes - this.#content.doneBytes) / (performance.now() - this.#content.sinceMs)
    return bytesPerMs > 0 ? Math.ceil((totalBytes - doneBytes) / bytesPerMs) : null
  }

  /** Restores the last agreed state. @returns false when its snapshot is damaged */
  rollBack(): Promise<boolean> {
    return this.#restore(() => this.#options.state.rollback())
  }

  /**
   * Call this before an execution that builds on `root`. After a change it waits until a pause has brought no other,
   * because the rest of a cleanup would count as the contract's work.
   *
   * @returns false when the changes go on, or that state has to be copied first
   */
  async undoOutsideChanges(root: Hash): Promise<boolean> {
    const outcome = await this.#awaitUnchanged(root)
    this.isDisturbed = outcome === 'changing'
    return outcome === 'unchanged'
  }

  async #awaitUnchanged(root: Hash): Promise<'unchanged' | 'changing' | 'damaged'> {
    const { state, signal } = this.#options
    for (let tries = 0; tries < INTERFERENCE.tries && !signal.aborted; tries++) {
      let isChanged = false
      const undo = async () => {
        isChanged = await state.undoOutsideChanges(root)
      }
      if (!(await this.#restore(undo))) return 'damaged'
      if (!isChanged) return 'unchanged'
      await pause(INTERFERENCE.pauseMs, signal)
    }
    return 'changing'
  }

  async #restore(restore: () => Promise<unknown>): Promise<boolean> {
    const { log, signal } = this.#options
    for (let tries = 1; ; tries++) {
      try {
        await restore()
        return true
      } catch (error) {
        // A cleanup may still be under way, and remove a folder that is being filled.
        if (isInterference(error) && tries < INTERFERENCE.tries && !signal.aborted) {
          await pause(INTERFERENCE.pauseMs, signal)
          continue
        }
        if (!isStateError(error, 'snapshot-damaged')) throw error
        log.warn(error.message)
        this.#isDamaged = true
        return false
      }
    }
  }

  /**
   * Returns true once after each repair of the state directory. A resident program may have cached damaged data or
   * hold a replaced file open, and must restart.
   */
  takeRewritten(): boolean {
    const isRewritten = this.#options.state.takeReplaced() || this.#isRewritten
    this.#isRewritten = false
    return isRewritten
  }

  /** Verifies the next blocks of a pass, and repairs what is damaged. No execution may run meanwhile. */
  async verify(verifier: Verifier, blocks: number): Promise<void> {
    const { state, log } = this.#options
    const file = await state.findDamage(verifier, blocks).catch((error: unknown) => {
      if (this.#failedPass !== verifier) log.warn(`a file of the state could not be checked: ${messageOf(error)}`)
      this.#failedPass = verifier
      return null
    })
    if (verifier.copy === 'state' && verifier.isDone)
      this.lastPass = { endMs: Date.now(), isWhole: this.#failedPass !== verifier }
    if (file === null || this.#isDamaged) return
    const { copy } = verifier
    const found = `${JSON.stringify(file)} in the ${copy === 'state' ? 'state directory' : 'snapshot of the state'}`
    log.warn(`${found} is damaged on this disk and is being repaired: check the disk for faults`)
    this.#isRewritten ||= copy === 'state'
    if (await state.repair(copy)) return
    log.warn('this node has no intact copy of the state: it executes nothing until it has copied the state from peers')
    this.lostFile = file
    this.#isDamaged = true
  }

  /**
   * Verifies the whole state directory without pauses. Call this when a result has differed, which damage would
   * explain.
   */
  async reread(): Promise<void> {
    const { state, signal } = this.#options
    const startMs = performance.now()
    if (startMs < this.#nextRereadMs) return
    const verifier = state.beginVerifying('state')
    while (!verifier.isDone && !signal.aborted) await this.verify(verifier, REREAD_BLOCKS)
    const endMs = performance.now()
    this.#nextRereadMs = endMs + restAfter(endMs - startMs, REREAD_REST)
  }

  /** Removes the files of an aborted copy once the replay has caught up, because no later copy will reuse them. */
  async noteSettled(backlog: Backlog): Promise<void> {
    this.#caughtUpFor = backlog.size > USUAL_BACKLOG ? 0 : this.#caughtUpFor + 1
    if (this.#caughtUpFor !== POLICY.fewLedgers) return
    await dropFetched(this.#options.state).catch((error: unknown) =>
      this.#options.log.warn(`the files of an unfinished copy of the state could not be removed: ${messageOf(error)}`)
    )
  }

  /**
   * @param signal gives the copy up, which leaves the state as it was. A later copy uses what was fetched.
   * @returns the ledger whose agreed state is in place now; null when no peer has a recent state
   */
  async copyNewest(backlog: Backlog, signal = this.#options.signal): Promise<Ledger | null> {
    const { ledgers, state } = this.#options
    for (let tries = 0; tries < COPY_TRIES && !signal.aborted; tries++) {
      if (tries > 0) await pause(POLL_MS, signal)
      const newest = await orNull(readToExecute(ledgers, backlog.newest))
      if (newest === null) continue
      // No peer is needed where only the outputs differed from the agreed ones.
      if (!this.#isDamaged && newest.header.result.stateRoot === state.committedRoot) {
        if (await this.rollBack()) return newest
        continue
      }
      const seq = await this.#findOffered(backlog, signal)
      const ledger = seq === null ? newest : await orNull(readToExecute(ledgers, seq))
      if (ledger !== null && (await this.#copy(ledger.header.result.stateRoot, signal))) return ledger
    }
    return null
  }

  /** Finds a ledger whose state peers hold now. In a fast network they have dropped that of the newest ledger here. */
  async #findOffered(backlog: Backlog, signal: AbortSignal): Promise<number | null> {
    const { ledgers, network } = this.#options
    const offered = await findRoots(network, signal)
    const agreed = new Map<Hash, number>()
    // The ledger that agrees on an offered state arrives here about as soon as there.
    const endMs = performance.now() + POLICY.turnMs
    let seq = Math.max(backlog.next ?? 0, backlog.newest - LEDGERS_BACK_MAX)
    while (offered.length > 0 && !signal.aborted) {
      for (; seq <= backlog.newest; seq++) {
        const root = (await orNull(ledgers.header(seq)))?.result.stateRoot
        if (root !== undefined) agreed.set(root, seq)
      }
      const isOver = performance.now() > endMs
      const found = (isOver ? offered : offered.slice(0, 1)).find((root) => agreed.has(root))
      if (found !== undefined) return agreed.get(found) as number
      if (isOver) return null
      await pause(POLL_MS, signal)
    }
    return null
  }

  async #copy(root: Hash, signal: AbortSignal): Promise<boolean> {
    const { network, state, log } = this.#options
    if (signal.aborted || performance.now() < this.#nextCopyMs) return false
    this.#caughtUpFor = 0
    this.#content = null
    const onProgress = (progress: SyncProgress): void => {
      if (progress.phase === 'content') this.#content ??= { doneBytes: progress.doneBytes, sinceMs: performance.now() }
      this.copy = { progress, atMs: Date.now(), running: true }
    }
    try {
      await copyState(root, { network, state, log, signal, onProgress })
      this.copyFailure = this.#failing = null
      this.lostFile = null
      this.#isDamaged = false
      return true
    } catch (error) {
      if (isDiskFull(error)) throw error
      if (!signal.aborted) this.#noteFailure(error as Error)
      if (isStateError(error, 'not-kept')) this.#nextCopyMs = performance.now() + NOT_KEPT_PAUSE_MS
      // A copy finds damage one block at a time. A full read lets the next copy know all of it.
      if (isStateError(error, 'snapshot-damaged')) await state.recover(root, { reread: true })
      return false
    } finally {
      if (this.copy !== null) this.copy.running = false
    }
  }

  /** A copy is retried every few seconds, maybe for hours, so only a new cause is logged. */
  #noteFailure(error: Error): void {
    this.#failing ??= { sinceMs: performance.now() }
    const mayHeal =
      isStateError(error, 'unavailable') && performance.now() - this.#failing.sinceMs < UNAVAILABLE_GRACE_MS
    if (!mayHeal && error.message !== this.#failing.logged) {
      this.#failing.logged = error.message
      const advice = '`hp-p2p doctor` says what can be done'
      this.#options.log.warn(`the agreed state could not be copied now: ${error.message}; ${advice}`)
    }
    this.copyFailure = error
  }
}
