/**
 * Makes a limited history erase data. Pruning alone only marks old ledgers as deleted, and a node has further copies of
 * old inputs and of earlier states: in its two journals, in checkpoints, in replicas for reads, in programs, and in its logs. Each of
 * these is bounded by size, so on a quiet network it could keep a deleted value for years.
 *
 * A sweep visits all these places. Take a value that the program deletes at time T, on a node with the history D:
 * - Only ledgers and states from before T hold it. The first sweep after T + D prunes and compacts those ledgers, and
 *   removes the checkpoints that they ran on.
 * - Journals and replicas are not part of the history. They lose it within two sweeps after T.
 *
 * No agreed result depends on a sweep, and each step may fail or be cut off by a crash, because the next sweep repeats
 * it. Sweeps follow ledgers, so a network that stands still erases nothing.
 */

import type { Logger } from 'pino'
import { expireLogs } from '../../../base/logs/index.ts'
import { durationMs } from '../../../base/util/duration.ts'
import { restAfter } from '../../../base/util/pause.ts'
import type { SetAside } from '../../../base/util/set-aside.ts'
import { contractPaths, expireLocalBackups, type NodeConfig, removeAbandonedScratch } from '../../../config/index.ts'
import type { LedgerStore } from '../../../storage/ledger/index.ts'
import type { StateStore } from '../../../storage/state/index.ts'
import type { LedgerListener, UserLayer } from '../../api/engine.ts'
import type { Journal } from '../driver/journal.ts'
import type { Checkpoints } from './checkpoints.ts'

/** The time between sweeps. A short history gets `SWEEPS_PER_HISTORY` of them instead. */
const INTERVAL_MS = 30 * 60_000
const SWEEPS_PER_HISTORY = 4
/** The first sweep comes earlier, because a node may be restarted often. */
const FIRST_MS = 10 * 60_000
/** However short the history, sweeps take at most a tenth of the time. */
const REST = { factor: 9 }

export interface EraserOptions {
  config: Pick<NodeConfig, 'dir' | 'history'>
  ledgers: Pick<LedgerStore, 'pruneToHistory' | 'erasePruned'>
  journal: Pick<Journal, 'eraseSoon'>
  state: Pick<StateStore, 'eraseEarlierStates'>
  checkpoints: Pick<Checkpoints, 'removePruned'>
  leases: { removeStale(): void }
  users: { readonly layer: Pick<UserLayer, 'forgetPruned'> | null }
  programs: { eraseSeedData(): Promise<void> }
  aside: Pick<SetAside, 'expire'>
  signal: AbortSignal
  log: Logger
}

export class Eraser implements LedgerListener {
  readonly #options: EraserOptions
  /** Null unless the history is a duration. */
  readonly #spanMs: number | null
  readonly #intervalMs: number
  /** By performance.now(). */
  #nextMs: number
  #sweeping: Promise<void> | null = null

  constructor(options: EraserOptions) {
    this.#options = options
    this.#spanMs = durationMs(options.config.history)
    this.#intervalMs = Math.min(INTERVAL_MS, (this.#spanMs ?? Number.POSITIVE_INFINITY) / SWEEPS_PER_HISTORY)
    this.#nextMs = performance.now() + Math.min(FIRST_MS, this.#intervalMs)
  }

  ledgerClosed(): void {
    const startMs = performance.now()
    if (this.#options.config.history === 'full' || this.#sweeping !== null || startMs < this.#nextMs) return
    this.#sweeping = this.#sweep().finally(() => {
      const endMs = performance.now()
      this.#nextMs = Math.max(startMs + this.#intervalMs, endMs + restAfter(endMs - startMs, REST))
      this.#sweeping = null
    })
  }

  /** Resolves when no sweep is under way. */
  async idle(): Promise<void> {
    await this.#sweeping
  }

  async #sweep(): Promise<void> {
    const { config, ledgers, journal, state, checkpoints, leases, users, programs, aside, signal, log } = this.#options
    const steps: Record<string, () => unknown> = {
      'the ledgers': () => ledgers.pruneToHistory(),
      'the event cache': () => users.layer?.forgetPruned(),
      'the vote journal': () => journal.eraseSoon(),
      'the read replicas': () => leases.removeStale(),
      'the state journal': () => state.eraseEarlierStates(),
      'what killed commands have left': () => removeAbandonedScratch(config.dir),
      'the checkpoints': () => checkpoints.removePruned(),
      'the files of the ledger store': () => ledgers.erasePruned(signal)
    }
    // A number of ledgers may last only minutes, and does not say that the operator can do without these.
    const spanMs = this.#spanMs
    if (spanMs !== null) {
      steps['the logs'] = () => expireLogs(contractPaths(config.dir).log, spanMs)
      steps["the console's backups"] = () => expireLocalBackups(config.dir, spanMs)
      steps['the programs'] = () => programs.eraseSeedData()
      steps['what repairs have set aside'] = () => aside.expire(spanMs)
    }
    for (const [place, erase] of Object.entries(steps)) {
      if (signal.aborted) return
      try {
        await erase()
      } catch (error) {
        if (!signal.aborted)
          log.warn({ err: error }, `old data could not be erased from ${place}: the node tries again later`)
      }
    }
  }
}
