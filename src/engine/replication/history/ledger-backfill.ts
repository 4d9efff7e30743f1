/**
 * The part of the backfill that fetches the ledgers before the first one (ledger/older.ts), newest first. The store
 * verifies each run, so any peer may supply it. The store's first ledger is the only record of the progress.
 *
 * The ledgers count as lost only after every other validator has said that it lacks the next one. A validator that is
 * down or silent may have the last copy.
 */

import type { Logger } from 'pino'
import { CodecError } from '../../../base/codec/index.ts'
import type { HistoryRun } from '../../../base/codec/pb/sync.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { durationMs } from '../../../base/util/duration.ts'
import { Demotions, Fetch } from '../../../network/fetch/fetch.ts'
import type { Turn } from '../../../network/fetch/race.ts'
import type { Network } from '../../../network/index.ts'
import {
  countLedgers,
  type LedgerStore,
  LedgerStoreError,
  proveRun,
  RUN,
  subtractRanges
} from '../../../storage/ledger/index.ts'
import type { LedgerBackfillStatus } from '../../api/status.ts'
import { fetchHoldings, holds } from '../../peers/holdings.ts'
import { bytesOfRun, fetchRun } from '../fetch/history-runs.ts'
import { ARCHIVE_PATIENCE_MS } from './skip.ts'

/** The operator is warned if all requests have failed for this long. */
const STALLED_MS = 30_000
/** The time estimate averages over about this many runs, and the size estimate over at least as many. */
const RUNS_AVERAGED = 32

export interface LedgerBackfillOptions {
  ledgers: LedgerStore
  network: Network
  peers: { validators(): PublicKey[] }
  log: Logger
}

export class LedgerBackfill {
  private readonly options: LedgerBackfillOptions
  readonly #demotions = new Demotions()
  #fetch: Fetch | null = null
  #fetches = 0
  #isStoring = false
  #bytesPerLedger = 1
  readonly #sample = { runs: 0, ledgers: 0, bytes: 0 }
  #failingSinceMs: number | null = null
  #fault: string | null = null
  #paces: { atMs: number; first: number }[] = []
  #leftByTime = Number.POSITIVE_INFINITY

  constructor(options: LedgerBackfillOptions) {
    this.options = options
  }

  /** Null unless ledgers are awaited. */
  get status(): LedgerBackfillStatus | null {
    const { ledgers } = this.options
    const { awaited } = ledgers.older
    if (awaited === null) return null
    const left = Math.max(1, Math.min(this.#leftByTime, countLedgers(subtractRanges([awaited], ledgers.earlier()))))
    const [start, second] = this.#paces
    const leftMs = start && second ? (left * (performance.now() - start.atMs)) / (start.first - ledgers.first()) : null
    // A run that waits for the store has been supplied, whatever has failed before it.
    if (this.#isStoring && ledgers.isPinned) return { left, leftMs: null, obstacle: this.#fault, isPaused: true }
    return { left, leftMs, obstacle: this.#fault ?? (this.failingMs > STALLED_MS ? 'no peer supplies them' : null) }
  }

  /** Zero while the sample is small: too high an estimate stops the backfill, and then no run corrects it. */
  get bytesLeft(): number {
    const { runs, ledgers, bytes } = this.#sample
    return runs < RUNS_AVERAGED ? 0 : ((this.status?.left ?? 0) * bytes) / ledgers
  }

  get #count(): number {
    return Math.min(RUN.ledgers, Math.ceil(RUN.bytes / this.#bytesPerLedger))
  }

  get failingMs(): number {
    return this.#failingSinceMs === null ? 0 : performance.now() - this.#failingSinceMs
  }

  /** Fetches and stores one run. Returns false if no peer has supplied it. @throws LedgerStoreError */
  async step(signal: AbortSignal): Promise<boolean> {
    const { ledgers, network, log } = this.options
    const request = { last: ledgers.first() - 1, count: this.#count }
    this.#fetch ??= this.#createFetch()
    const ask = (turn: Turn) => fetchRun(network, turn, request)
    // Pruning may have moved the first ledger, which is not the source's fault.
    const use = async (run: HistoryRun, peer: PublicKey) =>
      ledgers.first() === request.last + 1 && (await this.#store(run, peer, signal))
    const isStored = await this.#fetch.getAndUse('old ledgers', ask, use, signal)
    if (signal.aborted) return false
    if (isStored) {
      this.#failingSinceMs = this.#fault = null
      this.#paces = [...this.#paces.slice(-RUNS_AVERAGED), { atMs: performance.now(), first: ledgers.first() }]
      await this.#estimateByTime()
    } else await this.#noteFailure(request.last, signal)
    if (ledgers.older.wanted === null) log.info(`the old ledgers have been fetched, from ${ledgers.first()} on`)
    return isStored
  }

  /** Each fetch begins with another validator. */
  #createFetch(): Fetch {
    const { network, peers, log } = this.options
    const turn = this.#fetches++
    const sources = (): PublicKey[] => {
      const validators = peers.validators()
      return [...validators.slice(turn % validators.length), ...validators, ...network.connected()]
    }
    const onWrongAnswer = (peer: PublicKey, { message }: Error) => network.report(peer, 'wrong-answer', message)
    return new Fetch({ sources, log, demotions: this.#demotions, onWrongAnswer })
  }

  async #store(run: HistoryRun, peer: PublicKey, signal: AbortSignal): Promise<boolean> {
    const { ledgers, network } = this.options
    try {
      const proven = await proveRun(ledgers, run, ledgers.history)
      if (proven === null) return false
      // A source that answers quickly with little would otherwise never be replaced.
      if (proven.lacksOutputs || run.ledgers.length < this.#count) this.#fetch = null
      const bytes = bytesOfRun(run)
      this.#bytesPerLedger = bytes / run.ledgers.length
      this.#sample.runs++
      this.#sample.ledgers += run.ledgers.length
      this.#sample.bytes += bytes
      this.#isStoring = true
      return await ledgers.prepend(proven, signal)
    } catch (error) {
      if (error instanceof LedgerStoreError) this.#fault = error.message
      if (!(error instanceof CodecError)) throw error
      network.report(peer, 'wrong-answer', error.message)
      return false
    } finally {
      this.#isStoring = false
    }
  }

  async #noteFailure(next: number, signal: AbortSignal): Promise<void> {
    const { ledgers, network, log } = this.options
    const { older } = ledgers
    this.#fetch = null
    this.#paces = []
    this.#failingSinceMs ??= performance.now()
    // An observer that has them gets some time to connect.
    if (this.failingMs < ARCHIVE_PATIENCE_MS || older.awaited === null || (older.backupFrom ?? Infinity) <= next) return
    const others = (await ledgers.configAt(ledgers.tip().seq + 1))?.unl.filter((key) => key !== network.publicKey)
    const answers = await Promise.all(others?.map((peer) => fetchHoldings(network, peer, signal)) ?? [null])
    if (answers.some((holdings) => holdings !== null && (holdings.hasBackup || holds(holdings, next)))) return
    if (await this.#hasExpired(next, signal)) return await older.expect(ledgers.history, { from: next + 1 })
    if (answers.includes(null)) return
    await older.review('unavailable')
    log.warn(`no validator has the ledgers before ${next + 1}: the node fetches them if a peer that has them connects`)
  }

  /** True if the peer that has offered this ledger has pruned it since. */
  async #hasExpired(seq: number, signal: AbortSignal): Promise<boolean> {
    const { ledgers, network } = this.options
    const { pruningPeer } = ledgers.older.pending
    const holdings = pruningPeer === undefined ? null : await fetchHoldings(network, pruningPeer, signal)
    return holdings !== null && seq < (holdings.awaitedFrom || (holdings.ledgers.at(-1)?.first ?? 0))
  }

  /** Assumes that the missing ledgers have closed at the pace of the kept ones. */
  async #estimateByTime(): Promise<void> {
    const { ledgers } = this.options
    const spanMs = durationMs(ledgers.history)
    const base = await ledgers.header(ledgers.first() - 1)
    if (spanMs === null || base === null) return
    const { seq, timeMs } = ledgers.tipLink().header
    this.#leftByTime = Math.round((seq - base.seq) * (spanMs / (timeMs - base.timeMs) - 1))
  }
}
